//! The rounds in which a member pings its contacts, drops the silent ones and calls those that it has lost.
//!
//! Silence is counted in rounds, not in time. So a member that was suspended blames nobody.

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::contact::Contact;
use super::table::WANTED;
use crate::congestion::RecentAcks;
use crate::rng::Rng;
use crate::swarm::Swarm;
use crate::swarm::config::Config;
use crate::swarm::event::Parting;
use crate::swarm::messages::delegate::Pins;
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::Name;
use crate::{Address, Instant};

/// Number of pings without an answer after which a contact is dropped. At 20 % loss that befalls a live one once in
/// 3,500 probes.
const MAX_PINGS: u8 = 8;

/// Number of contacts that are pinged in a round for being quiet.
const MAX_QUIET: usize = 4;

/// Number of pings of a member at rest of which one asks for more contacts.
const SEARCH_EVERY: usize = 16;

/// Number of lost contacts that a member calls, and for how long.
const MAX_LOST: usize = 8;
const MOURNING: Duration = Duration::from_secs(24 * 3_600);

/// Number of messages for which the outbox of an idle member has room.
const IDLE_OUTBOX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Upkeep<A> {
    pub(crate) next_round: Instant,
    next_reconnect: Instant,
    /// The last addresses that fell silent, the latest first, each with the time at which it did.
    lost: Vec<(A, Instant)>,
}

impl<A: Address> Upkeep<A> {
    pub(crate) fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        Self {
            next_round: now + rng.within(config.ping_interval),
            next_reconnect: now + rng.within(config.reconnect_interval),
            lost: Vec::new(),
        }
    }

    pub(super) fn on_lost(&mut self, now: Instant, address: A) {
        self.lost.truncate(MAX_LOST - 1);
        self.lost.insert(0, (address, now));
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
        self.upkeep.next_round = now + self.state.config.ping_interval;
        self.bans.expire(now);
        self.sender.sweep(now, self.journal.window.time);
        self.expire_messages();
        if self.journal.window.is_empty() {
            self.free_memory();
        }
        self.drop_silent();
        self.ping_contacts();
        self.find_patience();
        self.search();
        self.reconnect();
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

    /// Pings the contacts that owe an answer, and those that have been quiet for longest.
    fn ping_contacts(&mut self) {
        // Where several fall silent together, many more are gone.
        let is_alarmed = self.table.all().iter().filter(|contact| contact.is_silent()).count() >= 3;
        for place in 0..self.table.all().len() {
            let contact = &mut self.table.all_mut()[place];
            contact.quiet_rounds = contact.quiet_rounds.saturating_add(1);
            let is_doubted = is_alarmed && contact.quiet_rounds > 2 * MAX_PINGS;
            if contact.pings > 0 || contact.missed_copies > 0 || is_doubted {
                self.ping(place, Errand::Probe);
            }
        }
        let Config { ping_interval, keep_alive, .. } = self.state.config;
        for turn in 0..MAX_QUIET {
            let others =
                self.table.all().iter().enumerate().filter(|(_, contact)| contact.pings == 0);
            let Some((place, quiet)) = others.max_by_key(|(_, contact)| contact.quiet_rounds)
            else {
                return;
            };
            let is_overdue = quiet.quiet_rounds == u8::MAX
                || ping_interval * quiet.quiet_rounds.into() >= keep_alive;
            if turn > 0 && !is_overdue {
                return;
            }
            let errand =
                if self.rng.below(SEARCH_EVERY) == 0 { Errand::Search } else { Errand::Probe };
            self.ping(place, errand);
        }
    }

    fn ping(&mut self, place: usize, errand: Errand) {
        let contact = &mut self.table.all_mut()[place];
        contact.pings += 1;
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
        let now = self.state.now;
        if self.upkeep.next_reconnect > now {
            return;
        }
        self.upkeep.next_reconnect = now + self.state.config.reconnect_interval;
        self.upkeep.lost.retain(|(_, since)| now < *since + MOURNING);
        let lost = &self.upkeep.lost;
        if let Some((address, _)) = lost.get(self.rng.below(lost.len())) {
            self.walk_from(address.clone());
        }
    }
}
