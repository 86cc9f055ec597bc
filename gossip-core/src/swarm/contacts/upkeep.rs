//! The rounds in which a member pings its contacts, drops the silent ones and calls those that it has lost.
//!
//! Silence is counted in rounds, not in time. So a member that was suspended blames nobody.
//!
//! An *active* member pings a contact in each round, and so finds the messages that either has missed. An idle one only
//! keeps the mappings of its NAT alive, or checks a contact now and then if it is public.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::contact::Contact;
use super::table::WANTED;
use crate::congestion::RecentAcks;
use crate::swarm::Swarm;
use crate::swarm::config::Config;
use crate::swarm::event::Parting;
use crate::swarm::messages::delegate::Pins;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::state::State;
use crate::swarm::subtree::Name;
use crate::util::rng::Rng;
use crate::{Address, Instant};

/// Number of pings without an answer after which a contact is dropped. At 20 % loss that befalls a live one once in
/// 3,500 probes.
pub(super) const MAX_PINGS: u8 = 8;

/// Number of rounds for which a member is active after its start, a new head, or a change among its peers.
const ALERT_ROUNDS: u8 = 16;

/// Number of contacts that an idle public member pings within a `keep_alive` at most.
const IDLE_PINGS: u32 = 5;

/// The rounds between two calls to contacts that may have missed a message that is still kept.
const EAGER_RECONNECT: u32 = 4;

/// Number of lost contacts that a member calls, and for how long.
const MAX_LOST: usize = 8;
const MOURNING: Duration = Duration::from_secs(24 * 3_600);

/// Number of messages for which the outbox of an idle member has room.
const IDLE_OUTBOX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Upkeep<A> {
    pub(crate) next_round: Instant,
    next_reconnect: Instant,
    last_reconnect: Instant,
    /// When a datagram last came from a contact.
    pub(crate) last_heard: Instant,
    /// When an idle member next checks a contact that needs no keep-alive.
    next_check: Instant,
    /// The number of rounds for which the member is active in any case.
    alert_rounds: u8,
    /// The sum of the heads in the last round. A change is passed on even if no message is kept.
    sum: u64,
    /// The last addresses that fell silent, the latest first, each with the time at which it did.
    lost: Vec<(A, Instant)>,
}

impl<A: Address> Upkeep<A> {
    pub(crate) fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        Self {
            next_round: now + rng.within(config.ping_interval),
            next_reconnect: now + rng.within(config.reconnect_interval),
            last_reconnect: now,
            last_heard: now,
            next_check: now,
            alert_rounds: ALERT_ROUNDS,
            sum: 0,
            lost: Vec::new(),
        }
    }

    pub(super) fn alert(&mut self) {
        self.alert_rounds = ALERT_ROUNDS;
    }

    pub(super) fn on_lost(&mut self, now: Instant, address: A) {
        self.lost.truncate(MAX_LOST - 1);
        self.lost.insert(0, (address, now));
    }

    /// Notes a new peer in the tree. If peers were lost, a partition may be healing. Referrals arrive with acks, so
    /// pings at the active rate find the other side sooner.
    pub(super) fn on_new_peer(&mut self) {
        if !self.lost.is_empty() {
            self.alert();
        }
    }

    pub(super) fn on_answer(&mut self, address: &A) {
        self.lost.retain(|(lost, _)| lost != address);
    }
}

impl<A: Address> Swarm<A> {
    /// Does a round, if one is due.
    pub(crate) fn keep_up(&mut self) {
        let now = self.state.now;
        if self.upkeep.next_round > now {
            return;
        }
        let interval = self.state.config.ping_interval;
        let due = core::mem::replace(&mut self.upkeep.next_round, now + interval);
        self.upkeep.alert_rounds = self.upkeep.alert_rounds.saturating_sub(1);
        let sum = self.journal.window.sum;
        if core::mem::replace(&mut self.upkeep.sum, sum) != sum {
            self.upkeep.alert();
        }
        self.bans.expire(now);
        self.sender.sweep(now, self.journal.window.time);
        self.expire_messages();
        if self.journal.window.is_empty() {
            self.free_memory();
        }
        self.drop_silent();
        if now >= due + interval * MAX_PINGS.into() {
            // This member was suspended for long enough to be dropped, and may be elsewhere by now.
            self.revalidate();
        } else {
            self.ping_contacts();
        }
        self.review_nat();
        self.find_patience();
        self.search();
        self.reconnect();
    }

    /// Returns whether messages or contacts may be missing, here or at a contact.
    pub(super) fn is_active(&self) -> bool {
        !self.journal.window.is_empty()
            || self.journal.wants.next().is_some()
            || self.upkeep.alert_rounds > 0
            || self.search.restless > 0
    }

    /// Gives back what the last burst has taken.
    fn free_memory(&mut self) {
        self.outbox.shrink_to(IDLE_OUTBOX);
        self.state.events.shrink();
        self.journal.window.shrink();
        (self.pins, self.acks) = (Pins::new(), RecentAcks::new());
        self.checks.shrink();
        self.peer_rates.retain(|_, rate| rate.ready_at(Duration::ZERO) > self.state.now);
        self.peer_rates.shrink_to_fit();
        self.journal.wants.shrink();
    }

    fn drop_silent(&mut self) {
        while let Some(silent) = self.table.all().iter().find(|contact| contact.pings >= MAX_PINGS)
        {
            self.state.stats.contacts.lost += 1;
            self.part(silent.name, Parting::Silent);
        }
    }

    /// Pings the contacts that owe an answer or need a keep-alive, and perhaps the one that has been quiet for longest.
    fn ping_contacts(&mut self) {
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        let silent = self.table.tree().iter().filter(|contact| contact.is_silent()).count();
        if silent > 0 {
            self.upkeep.alert();
        }
        // Where several fall silent together, many more are gone.
        let is_alarmed = silent >= 3;
        for place in 0..self.table.all().len() {
            let contact = &mut self.table.all_mut()[place];
            contact.quiet_rounds = contact.quiet_rounds.saturating_add(1);
            let contact = &self.table.all()[place];
            // A leaf sends keep-alives itself.
            let is_doubted = is_alarmed && contact.quiet_rounds > (2 * MAX_PINGS).into()
                || contact.is_leaf()
                    && ping_interval * contact.quiet_rounds.into() > 2 * keep_alive;
            if contact.pings > 0 || contact.missed_copies > 0 || contact.is_stale || is_doubted {
                self.ping(place, Errand::Probe);
            } else if self.is_overdue(contact) && !self.nat.is_public_to(contact) {
                let errand = self.next_errand();
                self.ping(place, errand);
            }
        }
        let Some((place, quietest)) = self.quietest(|_| true) else { return };
        let (now, is_active, is_hub) = (self.state.now, self.is_active(), quietest.is_hub());
        if is_active || self.is_overdue(quietest) && self.upkeep.next_check <= now {
            self.upkeep.next_check = now + keep_alive / IDLE_PINGS;
            let errand = self.next_errand();
            self.ping(place, errand);
        }
        // A member that hears nothing may have a new address, which gets through no NAT.
        let is_deaf = self.upkeep.last_heard + ping_interval / 2 < now;
        if is_active
            && is_deaf
            && !is_hub
            && let Some((place, _)) = self.quietest(Contact::is_hub)
        {
            self.ping(place, Errand::Probe);
        }
    }

    /// Returns, with its place, the contact of some kind that owes no answer and has been quiet for longest.
    fn quietest(&self, is_of_kind: impl Fn(&Contact<A>) -> bool) -> Option<(usize, &Contact<A>)> {
        let contacts = self.table.all().iter().enumerate();
        let candidates = contacts.filter(|(_, contact)| contact.pings == 0 && is_of_kind(contact));
        candidates.max_by_key(|(_, contact)| contact.quiet_rounds)
    }

    /// Returns whether a contact has been quiet for a `keep_alive`. One of the two is early, so that their pings do not
    /// cross.
    fn is_overdue(&self, contact: &Contact<A>) -> bool {
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        let lead = keep_alive / 16 * u32::from(self.name.position() < contact.position());
        ping_interval * contact.quiet_rounds.into() + lead >= keep_alive
    }

    /// Pings a contact between two rounds. Only rounds bring it closer to being dropped.
    pub(super) fn ping_out_of_turn(&mut self, place: usize, errand: Errand) {
        let contact = &mut self.table.all_mut()[place];
        contact.pings = contact.pings.saturating_sub(1);
        self.ping(place, errand);
    }

    fn ping(&mut self, place: usize, errand: Errand) {
        let contact = &mut self.table.all_mut()[place];
        contact.pings = contact.pings.saturating_add(1);
        let peer = contact.peer();
        self.send_to(peer, Draft::Ping(errand));
    }

    /// Notes the round trip to a contact. A newcomer does not wait for its next round to go by it.
    pub(crate) fn measure(&mut self, name: Name, round_trip: Duration) {
        if let Some(contact) = self.table.get_mut(name) {
            contact.on_round_trip(round_trip);
        }
        if self.table.all().len() <= WANTED {
            self.find_patience();
        }
    }

    /// Takes the median of a sample of the contacts.
    fn find_patience(&mut self) {
        const SAMPLE: usize = 16;
        let sample = self.table.all().iter().step_by(self.table.all().len() / SAMPLE + 1);
        let mut waits: SmallVec<[Duration; SAMPLE]> = sample.map(Contact::patience).collect();
        waits.sort_unstable();
        if let Some(median) = waits.get(waits.len() / 2) {
            self.state.patience = *median;
        }
    }

    /// Begins a walk at one of the lost contacts, which may be in the other part of a split swarm.
    fn reconnect(&mut self) {
        let State { now, ref config, .. } = self.state;
        let Upkeep { lost, next_reconnect, last_reconnect, .. } = &mut self.upkeep;
        let mut candidates = 0;
        if *next_reconnect <= now {
            *next_reconnect = now + config.reconnect_interval;
            lost.retain(|(_, since)| now < *since + MOURNING);
            candidates = lost.len();
        } else if *last_reconnect + config.ping_interval * EAGER_RECONNECT <= now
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
