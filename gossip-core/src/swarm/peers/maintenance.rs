//! Maintenance rounds, in which a member pings its peers, drops those that miss eight pings in a row, and retries lost
//! peers.
//!
//! Silence is counted in rounds, not in time, so a member that was suspended does not drop healthy peers. An unanswered
//! ping is repeated in every round.
//!
//! An *active* member pings its peers in turn, at a [rate](super::activity) of at most one per `ping_interval`. A
//! member is active while it retains or is missing a message, and for 16 rounds after startup, a new head, a peer
//! timing out, or a new peer while it retries lost ones.
//!
//! Delivery does not depend on pings, because every copy is acknowledged. An idle member therefore pings a peer only
//! after `keep_alive` without an exchange, to keep its NAT mappings alive, and a public member pings at most five peers
//! in that time. The price is that an idle member detects crashed peers only with the next message.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::activity::Activity;
use super::contact::Contact;
use super::table::WANTED;
use crate::congestion::RecentAcks;
use crate::swarm::Swarm;
use crate::swarm::config::Config;
use crate::swarm::event::Parting;
use crate::swarm::messages::delegate::PinnedPeers;
use crate::swarm::output::{Draft, PingKind};
use crate::swarm::subtree::Name;
use crate::util::rng::Rng;
use crate::{Address, Instant};

/// Number of unanswered pings after which a peer is dropped. At 20 % loss that happens to a live peer once in 3,500
/// probes. With more, a crashed peer takes its place for longer.
pub(super) const MAX_UNANSWERED_PINGS: u8 = 8;

/// Number of silent peers that suggest that many more are gone. The member then pings all of its long-idle peers at
/// once, so with fewer, single crashes would cause such bursts.
const MASS_FAILURE_PEERS: usize = 3;

/// Number of peers that an idle public member pings within a `keep_alive` at most. More cost idle traffic, and with
/// fewer it notices its isolation later.
const MAX_IDLE_PINGS: u32 = 5;

/// The rounds between two retries of lost peers that may have missed a retained message. With more, the message is more
/// likely to expire first.
const EAGER_RECONNECT_ROUNDS: u32 = 4;

/// Number of lost peers that a member retries, and for how long. Each retry picks one, so more of them dilute the
/// retries. After the timeout, only seeds can heal a partition.
const MAX_LOST: usize = 8;
const RECONNECT_TIMEOUT: Duration = Duration::from_hours(24);

/// Number of messages for which the outbox of an idle member has space. More cost idle memory, and with fewer, its
/// pings and acks would allocate.
const IDLE_OUTBOX_CAPACITY: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Maintenance<A> {
    pub(crate) next_round: Instant,
    next_reconnect: Instant,
    last_reconnect: Instant,
    /// When a datagram last came from a peer.
    pub(crate) last_heard: Instant,
    /// When an idle member next checks a peer that needs no keep-alive.
    next_idle_ping: Instant,
    pub(crate) activity: Activity,
    /// The addresses of recently lost peers and when they were lost, newest first.
    lost: Vec<(A, Instant)>,
}

impl<A: Address> Maintenance<A> {
    pub(crate) fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        Self {
            next_round: now + rng.within(config.ping_interval),
            next_reconnect: now + rng.within(config.reconnect_interval),
            last_reconnect: now,
            last_heard: now,
            next_idle_ping: now,
            activity: Activity::new(),
            lost: Vec::new(),
        }
    }

    pub(super) fn on_lost(&mut self, now: Instant, address: A) {
        self.lost.truncate(MAX_LOST - 1);
        self.lost.insert(0, (address, now));
    }

    /// Records a new peer in the tree. If peers were lost, a partition may be healing. Referrals arrive with acks, so
    /// pings at the active rate find the other side sooner.
    pub(super) fn on_new_peer(&mut self) {
        self.activity.on_difference();
        if !self.lost.is_empty() {
            self.activity.stay_active();
        }
    }

    pub(super) fn on_answer(&mut self, address: &A) {
        self.lost.retain(|(lost, _)| lost != address);
    }
}

impl<A: Address> Swarm<A> {
    /// Runs a maintenance round, if one is due.
    pub(crate) fn run_maintenance(&mut self) {
        let now = self.state.now;
        if self.maintenance.next_round > now {
            return;
        }
        let interval = self.state.config.ping_interval;
        let due = core::mem::replace(&mut self.maintenance.next_round, now + interval);
        self.maintenance.activity.start_round(self.journal.window.sum);
        self.bans.expire(now);
        self.sender.sweep(now, self.journal.window.retention);
        self.expire_messages();
        if self.journal.window.is_empty() {
            self.free_memory();
        }
        self.drop_silent();
        if now >= due + interval * MAX_UNANSWERED_PINGS.into() {
            // This member was suspended for long enough to be dropped, and may be elsewhere by now.
            self.revalidate_peers();
        } else {
            self.ping_peers();
        }
        self.update_nat();
        self.update_ack_timeout();
        self.discover_peers();
        self.reconnect();
    }

    /// Returns whether messages or peers may be missing, here or at a peer.
    pub(super) fn is_active(&self) -> bool {
        !self.journal.window.is_empty()
            || self.journal.wants.next().is_some()
            || self.maintenance.activity.is_active()
            || self.discovery.eager_rounds > 0
    }

    /// Frees the memory that the last burst needed.
    fn free_memory(&mut self) {
        self.outbox.shrink_to(IDLE_OUTBOX_CAPACITY);
        self.state.events.shrink();
        self.journal.window.shrink();
        self.pinned_peers = PinnedPeers::new();
        self.acks = RecentAcks::new();
        self.announcements.shrink();
        self.peer_rates.retain(|_, rate| rate.ready_at(Duration::ZERO) > self.state.now);
        self.peer_rates.shrink_to_fit();
        self.journal.wants.shrink();
    }

    fn drop_silent(&mut self) {
        while let Some(silent) =
            self.table.all().iter().find(|peer| peer.unanswered_pings >= MAX_UNANSWERED_PINGS)
        {
            self.state.stats.contacts.lost += 1;
            self.remove_peer(silent.name, Parting::Silent);
        }
    }

    /// Pings the peers that have missed an ack or need a keep-alive, and perhaps the one that has been idle longest.
    fn ping_peers(&mut self) {
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        let silent = self.table.tree().iter().filter(|peer| peer.is_silent()).count();
        if silent > 0 {
            self.maintenance.activity.stay_active();
        }
        let is_mass_failure = silent >= MASS_FAILURE_PEERS;
        for index in 0..self.table.all().len() {
            let peer = &mut self.table.all_mut()[index];
            peer.idle_rounds = peer.idle_rounds.saturating_add(1);
            let peer = &self.table.all()[index];
            let is_long_idle = peer.idle_rounds > (2 * MAX_UNANSWERED_PINGS).into();
            // A leaf sends keep-alives itself. One that has missed two may be gone, and its place is needed.
            let is_overdue_leaf =
                peer.is_leaf() && ping_interval * peer.idle_rounds.into() > 2 * keep_alive;
            let is_suspect = (is_mass_failure && is_long_idle) || is_overdue_leaf;
            let has_missed_ack = peer.unanswered_pings > 0 || peer.missed_copies > 0;
            if has_missed_ack || peer.is_stale || is_suspect {
                self.maintenance.activity.on_loss();
                self.ping(index, PingKind::Probe);
            } else if self.needs_keep_alive(peer) && !self.nat.is_public_to(peer) {
                let kind = self.next_ping_kind();
                self.ping(index, kind);
            }
        }
        self.ping_longest_idle();
    }

    /// Pings the peer that has been idle longest, if a comparison of sums or a keep-alive is due.
    fn ping_longest_idle(&mut self) {
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        let Some((index, longest_idle)) = self.longest_idle(|_| true) else { return };
        let now = self.state.now;
        let is_hub = longest_idle.nat.is_hub;
        let hears_nothing = self.maintenance.last_heard + ping_interval / 2 < now;
        let should_compare = self.is_active() && !self.may_skip_round(hears_nothing);
        let is_idle_ping_due =
            self.needs_keep_alive(longest_idle) && self.maintenance.next_idle_ping <= now;
        if should_compare || is_idle_ping_due {
            self.maintenance.next_idle_ping = now + keep_alive / MAX_IDLE_PINGS;
            self.maintenance.activity.on_ping();
            let kind = self.next_ping_kind();
            self.ping(index, kind);
        }
        // A member that receives nothing may have a new address, from which it can reach only public peers.
        if should_compare
            && hears_nothing
            && !is_hub
            && let Some((index, _)) = self.longest_idle(|peer| peer.nat.is_hub)
        {
            self.ping(index, PingKind::Probe);
        }
    }

    /// Returns whether an active member merely retains messages that all peers seem to have, and has pinged recently.
    fn may_skip_round(&self, hears_nothing: bool) -> bool {
        let activity = &self.maintenance.activity;
        let has_stream_stopped = hears_nothing && activity.was_streaming();
        !self.journal.window.is_empty()
            && self.journal.wants.next().is_none()
            && self.discovery.eager_rounds == 0
            && !has_stream_stopped
            && !activity.is_ping_due(&self.state.config)
    }

    /// Returns the index and entry of the longest idle peer that matches a predicate and has no unanswered ping.
    fn longest_idle(
        &self,
        predicate: impl Fn(&Contact<A>) -> bool,
    ) -> Option<(usize, &Contact<A>)> {
        let peers = self.table.all().iter().enumerate();
        let candidates = peers.filter(|(_, peer)| peer.unanswered_pings == 0 && predicate(peer));
        candidates.max_by_key(|(_, peer)| peer.idle_rounds)
    }

    /// Returns whether a peer has been idle for a `keep_alive`. One side is early, so that their pings do not cross.
    fn needs_keep_alive(&self, peer: &Contact<A>) -> bool {
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        let lead = keep_alive / 16 * u32::from(self.name.position() < peer.position());
        ping_interval * peer.idle_rounds.into() + lead >= keep_alive
    }

    /// Pings a peer outside a maintenance round. Repeated calls do not bring the peer closer to being dropped.
    pub(super) fn ping_now(&mut self, index: usize, kind: PingKind) {
        let peer = &mut self.table.all_mut()[index];
        peer.unanswered_pings = peer.unanswered_pings.saturating_sub(1);
        self.ping(index, kind);
    }

    fn ping(&mut self, index: usize, kind: PingKind) {
        let peer = &mut self.table.all_mut()[index];
        peer.unanswered_pings = peer.unanswered_pings.saturating_add(1);
        let to = peer.info();
        self.send_to(to, Draft::Ping(kind));
    }

    /// Records an RTT sample of a peer. A newcomer updates its ack timeout immediately, not in the next round.
    pub(crate) fn record_rtt(&mut self, name: Name, rtt: Duration) {
        if let Some(peer) = self.table.get_mut(name) {
            peer.on_rtt_sample(rtt);
        }
        if self.table.all().len() <= WANTED {
            self.update_ack_timeout();
        }
    }

    /// Sets the ack timeout to the median of a sample of the peers.
    fn update_ack_timeout(&mut self) {
        const SAMPLE: usize = 16;
        let sample = self.table.all().iter().step_by(self.table.all().len() / SAMPLE + 1);
        let mut timeouts: SmallVec<Duration, SAMPLE> = sample.map(Contact::ack_timeout).collect();
        timeouts.sort_unstable();
        if let Some(median) = timeouts.get(timeouts.len() / 2) {
            self.state.ack_timeout = *median;
        }
    }

    /// Begins a walk at one of the lost peers, which may be on the other side of a partition.
    fn reconnect(&mut self) {
        let now = self.state.now;
        let config = &self.state.config;
        let Maintenance { lost, next_reconnect, last_reconnect, .. } = &mut self.maintenance;
        let mut candidates = 0;
        if *next_reconnect <= now {
            *next_reconnect = now + config.reconnect_interval;
            lost.retain(|(_, since)| now < *since + RECONNECT_TIMEOUT);
            candidates = lost.len();
        } else if *last_reconnect + config.ping_interval * EAGER_RECONNECT_ROUNDS <= now
            && !self.journal.window.is_empty()
        {
            // An idle member does not notice a short outage, or that it was dropped.
            candidates = lost.partition_point(|(_, since)| now < *since + config.broadcast.window);
        }
        if candidates > 0 {
            *last_reconnect = now;
            let address = lost[self.rng.below(candidates)].0.clone();
            self.walk_from(address);
        }
    }
}
