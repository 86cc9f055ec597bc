//! The repair of what delegation missed: checks, names and requests.

use core::time::Duration;

use smallvec::SmallVec;

use super::delegate::Delegation;
use crate::broadcast::message::{Ask, Have, write_items};
use crate::deadline::Deadlines;
use crate::hash::Key;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{LEVELS, Name, Subtree};
use crate::swarm::wire::ASK;
use crate::wire::Writer;
use crate::{Address, Instant, time};

/// Number of checks that wait. Summaries stand in for more.
const MAX_CHECKS: usize = 1 << 14;

/// Number of origins that a member asks for at a time, beyond which it believes no name of a new one.
const MAX_SOUGHT: usize = 1_024;

/// Number of requests to the contact that has a later message, before others are asked in turn with it.
const LOYAL_TRIES: u8 = 3;

/// Number of requests in vain after which nothing brings the next one forward.
const EAGER_TRIES: u8 = 8;

/// Number of requests within `hold` at least, so that a member that is back asks while others keep what it lacks.
const TRIES_PER_HOLD: u32 = 16;

/// Number of requests for an origin of which only a name has come.
const HEARSAY_TRIES: u8 = 6;

/// Number of messages that a newcomer asks for at once, of those before the first that it got.
const BACKLOG: u64 = 32;

/// A name that a subtree is to hear. One stands for all earlier messages of its origin.
#[derive(Clone, Copy, Debug)]
struct Check {
    sequence: u64,
    /// The contact that has had the message or its name.
    told: Option<Name>,
    /// The last message that has come since, and its contact. It gets a check of its own.
    next: Option<(u64, Option<Name>)>,
}

/// The search for what is missing of an origin.
#[derive(Clone, Copy, Debug)]
struct Want {
    /// The last contact that named or gave a later message.
    source: Name,
    /// The subtrees from this level on probably lack the same.
    level: u8,
    /// The requests since something came of what was missing.
    tries: u8,
    /// The message that was named, if none of the origin has come. Nobody vouches for it, so it stays out of the journal.
    hearsay: Option<u64>,
    /// The number at which the [sweep](Swarm::sweep) goes on.
    swept: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Repair {
    checks: Deadlines<(Name, Subtree), Check>,
    wants: Deadlines<Name, Want>,
    /// When the last message came of the origins that had to make room.
    forgotten: Option<Instant>,
}

impl Repair {
    pub(crate) fn new(secret: Key) -> Self {
        Self { checks: Deadlines::new(secret), wants: Deadlines::new(secret), forgotten: None }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        time::earliest([self.checks.next(), self.wants.next()])
    }

    pub(crate) fn shrink(&mut self) {
        self.checks.shrink();
        self.wants.shrink();
    }

    /// Notes that a message has come that was asked for. Returns the level from which on subtrees are to hear of it.
    pub(super) fn on_answer(&mut self, origin: Name, sequence: u64) -> u8 {
        let Some(want) = self.wants.get_mut(&origin) else { return LEVELS };
        // An answer may end before its request does.
        (want.tries, want.swept) = (0, sequence);
        want.level
    }

    /// Returns whether there is room for the name of a new origin. No contact can take all of it.
    fn has_room_for(&self, source: Name) -> bool {
        let share = || self.wants.values().filter(|want| want.source == source).count();
        self.wants.len() < MAX_SOUGHT && share() < MAX_SOUGHT / 16
    }

    pub(super) fn on_displaced(&mut self, origin: Name, active: Option<Instant>) {
        self.wants.remove(&origin);
        self.forgotten = self.forgotten.max(active);
    }

    fn plan(&mut self, delegation: Delegation, told: Option<Name>, at: Instant) {
        let Delegation { origin, sequence, subtree } = delegation;
        if let Some(check) = self.checks.get_mut(&(origin, subtree)) {
            check.next = check.next.max(Some((sequence, told)));
        } else if self.checks.len() < MAX_CHECKS {
            self.checks.set((origin, subtree), at, Check { sequence, told, next: None });
        }
    }
}

impl<A: Address> Swarm<A> {
    /// Returns how long to wait for a copy that was asked for.
    fn patience(&self) -> Duration {
        self.upkeep.patience + self.congestion.delay
    }

    /// Returns the time in which a message passes through a swarm where nothing goes wrong.
    pub(super) fn settling(&self) -> Duration {
        3 * self.patience()
    }

    /// Returns the age in milliseconds up to which this member asks for messages of origins that it does not know. Older
    /// ones are from before its start, or it may have reported and forgotten them. Ages lack the time on the wire, hence
    /// the half.
    pub(super) fn max_age(&self) -> u32 {
        let since = |then| self.state.now.saturating_duration_since(then);
        let remembered =
            self.repair.forgotten.map_or(since(self.journal.started), |then| since(then) / 2);
        remembered.min(self.journal.window.time).as_millis() as u32
    }

    /// Names a message to another contact of a subtree, once the one that was `told` has had its time.
    pub(super) fn check_later(&mut self, delegation: Delegation, told: Name) {
        if self.table.within(delegation.subtree).len() > 1 {
            self.repair.plan(delegation, Some(told), self.state.now + self.settling());
        }
    }

    /// Names a message that came by repair to the subtrees from a level on. So a lost subtree is repaired by a tree.
    pub(super) fn name_below(&mut self, origin: Name, sequence: u64, level: u8) {
        for subtree in self.table.subtrees(level) {
            self.repair.plan(Delegation { origin, sequence, subtree }, None, self.state.now);
        }
    }

    /// Sends the names that are due. Nobody acknowledges them, so a subtree that has had no copy hears two.
    pub(crate) fn send_names(&mut self) {
        let (now, later) = (self.state.now, self.state.now + self.settling());
        while let Some(((origin, subtree), check)) = self.repair.checks.pop(now) {
            let Check { sequence, told, next } = check;
            let delegation = Delegation { origin, sequence, subtree };
            let turn = self.rng.below(1 << 16) as u64;
            let Some(to) = self.choose(delegation, turn, told).map(|contact| contact.name) else {
                continue;
            };
            self.send(to, Draft::Have { origin, sequence, level: subtree.depth() });
            if let Some((sequence, told)) = next.or(told.is_none().then_some((sequence, Some(to))))
            {
                let at = if told.is_some() { later } else { now };
                self.repair.plan(Delegation { sequence, ..delegation }, told, at);
            }
        }
    }

    /// Handles the name of a message that a contact has.
    pub(crate) fn on_have(&mut self, from: Name, level: u8, have: Have) {
        let (now, name) = (self.state.now, have.origin);
        if name == self.name {
            return;
        }
        if let Some(origin) = self.journal.window.get_mut(&name) {
            origin.seen.tell(now, have.high);
            if have.high > origin.seen.floor() {
                let due = origin.ask_after.max(now);
                self.seek(name, from, level, due);
            }
        } else if let Some(want) = self.repair.wants.get_mut(&name) {
            *want = Want {
                source: from,
                level: want.level.min(level),
                hearsay: Some(have.high),
                ..*want
            };
        } else if have.age <= self.max_age() && self.repair.has_room_for(from) {
            let want = Want { source: from, level, tries: 0, hearsay: Some(have.high), swept: 0 };
            self.repair.wants.set(name, now, want);
        } else {
            self.state.stats.broadcast.unknown_origin += 1;
        }
    }

    /// Sees to it that this member asks for what is missing of an origin, at the latest when that is `due`.
    pub(super) fn seek(&mut self, origin: Name, source: Name, level: u8, due: Instant) {
        if !self.journal.window.get(&origin).is_some_and(|origin| origin.seen.has_holes()) {
            self.repair.wants.remove(&origin);
            return;
        }
        let fresh = Want { source, level, tries: 0, hearsay: None, swept: 0 };
        let (at, &want) = self.repair.wants.entry(&origin).unwrap_or((due, &fresh));
        // More news of the origin do not make this member ask more often in vain, or always the same contact.
        let due = if want.tries >= EAGER_TRIES { at } else { due.min(at) };
        let want = Want { source, level: level.min(want.level), hearsay: None, ..want };
        self.repair.wants.set(origin, due, want);
    }

    /// Asks for what is missing, and gives up what has been missing for too long.
    pub(crate) fn repair_holes(&mut self) {
        let (now, patience) = (self.state.now, self.patience());
        let limits = &self.state.config.broadcast;
        let (hold, max) = (limits.hold.min(limits.window), limits.window_bytes);
        while let Some((name, mut want)) = self.repair.wants.pop(now) {
            self.journal.give_up_old(&mut self.state, name, hold);
            // A contact may lie about ages, so others have had their turn first.
            if want.tries >= EAGER_TRIES {
                self.journal.give_up_expired(&mut self.state, name);
            }
            let backoff = patience * (1 << want.tries.saturating_sub(1).min(6));
            let mut due = now + backoff.min(hold / TRIES_PER_HOLD).max(patience);
            match self.journal.window.get(&name) {
                Some(origin) => {
                    let Some((_, noticed)) = origin.seen.holes().next() else { continue };
                    due = due.min(noticed + hold);
                    if self.journal.window.has_room_for(origin, max) {
                        self.ask(name, &mut want);
                    }
                }
                None if want.tries < HEARSAY_TRIES => self.ask(name, &mut want),
                None => continue,
            }
            self.repair.wants.set(name, due, want);
        }
    }

    fn ask(&mut self, name: Name, want: &mut Want) {
        let is_loyal = want.tries < LOYAL_TRIES || !want.tries.is_multiple_of(2);
        let source =
            Some(want.source).filter(|source| is_loyal && self.table.get(*source).is_some());
        want.tries = want.tries.checked_add(1).unwrap_or(EAGER_TRIES);
        let answered = self.state.now + self.patience();
        if let Some(origin) = self.journal.window.get_mut(&name) {
            origin.ask_after = answered;
            origin.on_request();
        }
        if let Some(to) = source.or_else(|| self.table.draw(&mut self.rng, 0)) {
            self.send(to, Draft::Ask { origin: name });
            if let Some(from) = self.sweep(name, want) {
                self.send(to, Draft::Sweep { origin: name, from });
            }
        }
    }

    /// Returns the number at which a second request begins, if one is needed. A request covers the lowest holes, and
    /// where applications drop messages, those are there for good. So a second one takes all others in turn.
    fn sweep(&self, name: Name, want: &mut Want) -> Option<u64> {
        let origin = self.journal.window.get(&name).filter(|_| self.state.config.judge)?;
        let end = |asks: &[Ask]| asks.last().map(|last| last.first + u64::from(last.count));
        let behind_lowest = end(&origin.asks(self.settled()))?;
        let from = core::mem::take(&mut want.swept).max(behind_lowest);
        let next = end(&origin.asks_from(from, self.sweep_width(), self.settled()))?;
        if !origin.asks_from(next, 1, self.settled()).is_empty() {
            want.swept = next;
        }
        Some(from)
    }

    /// Returns the number of holes in a request of the sweep: a datagram has room for them.
    fn sweep_width(&self) -> usize {
        self.state.config.datagram_budget.min(1_200) * 3 / 4 / Ask::SIZE
    }

    /// Returns the time since which a missing message may still be on its way.
    fn settled(&self) -> Instant {
        self.state.now.saturating_sub(self.patience())
    }

    pub(crate) fn write_sweep(&self, writer: &mut Writer<'_>, name: Name, from: u64) {
        if let Some(origin) = self.journal.window.get(&name) {
            write_asks(writer, &origin.asks_from(from, self.sweep_width(), self.settled()));
        }
    }

    /// Writes the request for what is missing of an origin.
    pub(crate) fn write_ask(&self, writer: &mut Writer<'_>, name: Name) {
        let now = self.state.now;
        let origin = self.journal.window.get(&name);
        let is_newcomer = now < self.journal.started + self.journal.window.time;
        let backlog = origin
            .and_then(|origin| origin.backlog())
            .filter(|span| is_newcomer && span.len() > BACKLOG);
        let hearsay = self.repair.wants.get(&name).and_then(|want| want.hearsay);
        let asks = match (origin, backlog) {
            (None, _) => {
                hearsay.map(|first| Ask { origin: name, first, count: 1 }).into_iter().collect()
            }
            // From the end on, since the first message that is older than this member settles all before it.
            (_, Some(span)) => SmallVec::from_elem(
                Ask { origin: name, first: span.last - BACKLOG + 1, count: BACKLOG as u16 },
                1,
            ),
            (Some(origin), None) => origin.asks(self.settled()),
        };
        write_asks(writer, &asks);
    }

    /// Answers a request with at most `max` copies. Returns their number.
    pub(crate) fn on_ask(&mut self, from: Name, ask: Ask, max: usize) -> usize {
        let Some(origin) = self.journal.window.get(&ask.origin) else {
            self.state.stats.broadcast.unknown_origin += 1;
            return 0;
        };
        let ask = Ask { count: ask.count.min(4 * max as u16), ..ask };
        let answer = origin.answer(ask, self.state.now, self.journal.window.time).take(max);
        let sequences: SmallVec<[u64; 64]> = answer.map(|kept| kept.sequence).collect();
        for &sequence in &sequences {
            self.on_taken(ask.origin, sequence);
            self.send(from, Draft::Copy { origin: ask.origin, sequence, level: None });
        }
        sequences.len()
    }
}

fn write_asks(writer: &mut Writer<'_>, asks: &[Ask]) {
    let items: SmallVec<[_; 16]> = asks.iter().copied().map(Ask::to_bytes).collect();
    write_items(writer, ASK, &items);
}
