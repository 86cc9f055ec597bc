//! How often a member compares sums with a peer, which finds the messages that either side has missed.
//!
//! Every copy is acknowledged, so a new message is no reason to expect a loss. The ping rate follows the evidence:
//!
//! - A member is *alert*, and pings in every round, for 16 rounds after a sign of a fault: a missed ack, an abandoned
//!   copy, a request in either direction, a new address here or at a peer, or a new peer while it retries lost ones.
//! - A differing sum, or any peer that comes or goes, makes it alert for two rounds. Sums also differ while a message
//!   is in flight, so a longer reaction would spread through a healthy swarm. A real loss leads to a request.
//! - A stream that stops makes it alert for one round, because its address may have changed.
//! - Otherwise it pings in every fourth round while it retains a message. That finds the losses that leave no trace,
//!   such as a peer that acknowledges a copy and drops it.
//!
//! Remembering which peers agree would save nothing: each message changes the sum long before a member has pinged all
//! its peers.

use crate::journal::draft::JournalDraft;
use crate::swarm::config::Config;

/// Number of rounds for which a member is active after a new head, and alert after a sign of a fault.
///
/// With fewer, a loss is more often left to the slower pings. With more, every fault costs more pings.
const ACTIVE_ROUNDS: u8 = 16;

/// Number of rounds for which a member is alert after a peer may have had other heads. Sums also differ in a healthy
/// swarm, so with more, members would keep each other alert.
const RECHECK_ROUNDS: u8 = 2;

/// The most rounds between two pings of an active member.
///
/// With 1, pings and their acks are two thirds of all datagrams at one message per second. With more, a loss that
/// leaves no trace is found later.
const MAX_PING_ROUNDS: u8 = 4;

/// Number of pings within `broadcast.window` below which a member does not slow down. With fewer, a lost message
/// could leave a short window before a ping has found it.
const MIN_PINGS_PER_WINDOW: u32 = 15;

/// The recent events that decide a member's ping rate.
#[derive(Clone, Debug)]
pub(crate) struct Activity {
    /// The remaining rounds for which the member is active even without retained messages.
    active_rounds: u8,
    /// The remaining rounds in which an active member skips no ping.
    alert_rounds: u8,
    rounds_since_ping: u8,
    /// The sum of heads in the last round. A change must propagate even if no message is retained.
    heads_sum: u64,
    /// Bit n is set if the sum changed n rounds ago.
    changes: u8,
}

impl Activity {
    pub(super) fn new() -> Self {
        Self {
            active_rounds: ACTIVE_ROUNDS,
            alert_rounds: ACTIVE_ROUNDS,
            rounds_since_ping: 0,
            heads_sum: 0,
            changes: 0,
        }
    }

    pub(super) fn start_round(&mut self, heads_sum: u64) {
        let has_changed = core::mem::replace(&mut self.heads_sum, heads_sum) != heads_sum;
        self.changes = self.changes << 1 | u8::from(has_changed);
        self.active_rounds =
            if has_changed { ACTIVE_ROUNDS } else { self.active_rounds.saturating_sub(1) };
        self.alert_rounds = self.alert_rounds.saturating_sub(1);
        self.rounds_since_ping = self.rounds_since_ping.saturating_add(1);
    }

    /// Records a fault that calls for pings even if the member is idle.
    pub(super) fn stay_active(&mut self) {
        self.active_rounds = ACTIVE_ROUNDS;
        self.on_loss();
    }

    /// Records that a datagram or a message was probably lost.
    pub(crate) fn on_loss(&mut self) {
        self.alert_rounds = ACTIVE_ROUNDS;
    }

    /// Records that a peer may have other heads.
    pub(crate) fn on_difference(&mut self) {
        // The current round has had its ping.
        self.alert_rounds = self.alert_rounds.max(RECHECK_ROUNDS + 1);
    }

    /// Records an outgoing anti-entropy message.
    pub(crate) fn on_repair(&mut self, draft: &JournalDraft) {
        match draft {
            JournalDraft::Buckets { .. } | JournalDraft::Heads { .. } => self.on_difference(),
            JournalDraft::Request { .. } | JournalDraft::Answer { .. } => self.on_loss(),
        }
    }

    pub(super) fn on_ping(&mut self) {
        self.rounds_since_ping = 0;
    }

    pub(super) fn is_active(&self) -> bool {
        self.active_rounds > 0
    }

    /// Returns whether the two rounds before this one both brought new heads.
    pub(super) fn was_streaming(&self) -> bool {
        self.changes & 0b110 == 0b110
    }

    /// Returns whether an active member is alert, or has skipped as many rounds as it may.
    pub(super) fn is_ping_due(&self, config: &Config) -> bool {
        let interval_if_skipped = config.ping_interval * (u32::from(self.rounds_since_ping) + 1);
        self.alert_rounds > 0
            || self.rounds_since_ping >= MAX_PING_ROUNDS
            || interval_if_skipped * MIN_PINGS_PER_WINDOW > config.broadcast.window
    }
}
