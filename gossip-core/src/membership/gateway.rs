//! Routing of anti-entropy through a zone's gateway, so that data enters each zone about once.
//!
//! A node that lacks data of another zone does not fetch it. It polls its zone's
//! [gateway](crate::member::Table::gateways)
//! every `detector.probe_timeout`, which makes the gateway import the data, and then repairs within the zone.
//!
//! | The gateway | The node |
//! | --- | --- |
//! | is dead or leaving | skips it. |
//! | is silent, full or idle for four polls | polls the next candidate. After three, it fetches the data itself. |
//! | is importing, or still idle after such a fetch | waits, but occasionally bypasses it for one `requests.timeout`. |
//!
//! A bypass helps if the gateway is slow, and costs little if the link is. The second candidate waits three timeouts
//! before each bypass, and the third six. Other members wait at least 30, and are staggered.
//!
//! Topics use the same [`candidates`], with shorter timeouts, because their messages expire.

use alloc::boxed::Box;

use smallvec::SmallVec;

use super::context::Context;
use crate::member::zone::label::Zone;
use crate::member::{Group, Table};
use crate::util::small_vec;
use crate::{Address, Instant, NodeId};

/// Number of members that a node tries as its gateway.
const CANDIDATES: usize = 3;

/// Number of polls without an import after which a node tries the next candidate.
const MAX_POLLS: u8 = 4;

/// Request timeouts between two bypasses: per rank of a candidate, and for other members.
const CANDIDATE_TIMEOUTS: u32 = 3;
const MEMBER_TIMEOUTS: u32 = 30;

/// Returns the members that import a group's data into this node's zone, in the order in which they try.
pub(crate) fn candidates<A: Address>(table: &Table<A>, group: Group) -> SmallVec<NodeId, 4> {
    let gateways = table.gateways(table.own_zone(), group);
    small_vec::collect(gateways.take(CANDIDATES).map(|member| member.id))
}

/// How to get the data of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Fetch it from that member.
    Direct,
    /// Ask this gateway to import it.
    Poll(NodeId),
    /// The gateway was polled recently.
    Wait,
}

/// A node's state while it waits for its gateway to import data.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gateway(Option<Box<Wait>>);

#[derive(Clone, Debug)]
struct Wait {
    /// The zone whose data this node lacked first.
    zone: Zone,
    began: Instant,
    next_poll: Instant,
    candidates: SmallVec<NodeId, 4>,
    /// The index of the first candidate that has answered.
    responsive: Option<usize>,
    /// The index of the current candidate.
    candidate: usize,
    /// Number of polls since that candidate last reported an import.
    polls: u8,
    /// The member whose response is outstanding.
    polled: Option<NodeId>,
    /// The response to the last poll.
    is_importing: Option<bool>,
    /// Whether this node has bypassed the gateway before, and still differs. It may be the other zone that lacks data.
    has_bypassed: bool,
}

impl Gateway {
    /// Returns how to get the data of `source`. A leaving member's data cannot wait.
    pub(crate) fn route<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        group: Group,
        source: NodeId,
    ) -> Route {
        if !cx.table.is_remote(&source) || cx.table.is_leaving(&source) {
            return Route::Direct;
        }
        let timeout = cx.config.requests.timeout;
        // Discard a stale wait.
        self.0.take_if(|wait| wait.next_poll + timeout * CANDIDATE_TIMEOUTS < cx.now);
        let wait = self.0.get_or_insert_with(|| {
            Box::new(Wait {
                zone: cx.table.zone(&source),
                began: cx.now,
                next_poll: cx.now,
                candidates: SmallVec::new(),
                responsive: None,
                candidate: 0,
                polls: 0,
                polled: None,
                is_importing: None,
                has_bypassed: false,
            })
        });
        let candidates = candidates(cx.table, group);
        if wait.candidates != candidates {
            wait.candidates.clone_from(&candidates);
            wait.restart_at(0);
        }
        let rank = candidates.iter().position(|id| *id == cx.table.local_id());
        let jitter =
            cx.table.local().short.0 % cx.table.zones.size(cx.table.own_zone()).max(1) as u32;
        let wait_timeouts =
            rank.map_or(MEMBER_TIMEOUTS + jitter, |rank| rank as u32 * CANDIDATE_TIMEOUTS);
        let waited = cx.now.saturating_duration_since(wait.began).as_micros() as u64;
        let elapsed_timeouts = waited / (timeout.as_micros() as u64).max(1);
        // Each cycle waits for `wait_timeouts` timeouts, and then bypasses the gateway for one.
        let is_bypassing =
            elapsed_timeouts % u64::from(wait_timeouts + 1) == u64::from(wait_timeouts);
        if is_bypassing {
            wait.next_poll = cx.now;
            wait.restart_at(0);
            return Route::Direct;
        }
        let is_poll_due = wait.next_poll <= cx.now;
        if is_poll_due {
            wait.on_poll(cx.now + cx.timing.probe_timeout());
        }
        if wait.candidate >= rank.unwrap_or(candidates.len()) {
            // No candidate ahead of this node is left.
            return Route::Direct;
        }
        if !is_poll_due {
            return Route::Wait;
        }
        let gateway = candidates[wait.candidate];
        wait.polled = Some(gateway);
        Route::Poll(gateway)
    }

    /// Handles the answer to a poll. Returns whether it was expected.
    pub(crate) fn on_status(&mut self, from: NodeId, is_importing: bool) -> bool {
        let Some(wait) = self.0.as_mut().filter(|wait| wait.polled == Some(from)) else {
            return false;
        };
        wait.polled = None;
        wait.responsive.get_or_insert(wait.candidate);
        wait.is_importing = Some(is_importing);
        if is_importing || wait.has_bypassed {
            wait.polls = 0;
        }
        true
    }

    /// Returns the gateway's answer to the last poll.
    pub(crate) fn is_importing(&self) -> Option<bool> {
        self.0.as_ref()?.is_importing
    }

    /// Handles a member with the same data as this node, which ends a wait for its zone.
    pub(crate) fn on_agreement<A: Address>(&mut self, cx: &Context<'_, A>, with: NodeId) {
        self.0.take_if(|wait| wait.zone == cx.table.zone(&with));
    }

    /// Records a direct exchange. From now on, an idle gateway does not trigger another.
    pub(crate) fn on_bypassed(&mut self) {
        if let Some(wait) = &mut self.0
            && let Some(responsive) = wait.responsive
        {
            wait.has_bypassed = true;
            wait.restart_at(responsive);
        }
    }

    /// Ends the wait, so that the next repair tries the first candidate again.
    pub(crate) fn reset(&mut self) {
        self.0 = None;
    }
}

impl Wait {
    fn restart_at(&mut self, candidate: usize) {
        self.candidate = candidate;
        self.responsive = None;
        self.polls = 0;
    }

    fn on_poll(&mut self, next_poll: Instant) {
        debug_assert!(self.polls <= MAX_POLLS, "the count restarts with each candidate");
        if self.polls == MAX_POLLS {
            self.candidate = (self.candidate + 1).min(CANDIDATES);
            self.polls = 0;
        }
        self.polls += 1;
        self.next_poll = next_poll;
        self.is_importing = None;
    }
}
