//! Conflicts: earlier lives of this node, and other processes that claim its id.
//!
//! A claim alone never stops this node. The node surpasses it, and pings a rival at the address that
//! it claims, to report the conflict if it answers.

use alloc::vec::Vec;
use core::time::Duration;

use super::{OwnClaim, own_id, own_incarnation};
use crate::membership::context::State;
use crate::membership::effect::Effect;
use crate::transport::draft::{DetectorDraft, Draft};
use crate::{Address, Event, Incarnation, Instant, LocalEvent, OnConflict, time};

/// Number of pings to another bearer of this node's id.
const MAX_PINGS: u8 = 4;

/// Time for which a node remembers its duels.
const DUELS_REMEMBERED: Duration = Duration::from_secs(600);

/// Pause before the second duel in a row ends. It doubles with each further one.
const PAUSE: Duration = Duration::from_secs(1);

/// The longest pause, as a power of two: while no rival has answered, and once one has.
const MAX_SILENT_DOUBLINGS: u32 = 3;
const MAX_PROVEN_DOUBLINGS: u32 = 6;

/// Duels in a row from which on a silent rival counts as proven: it keeps surpassing this node.
const TELLING_DUELS: u32 = 4;

/// Time between two reports of a conflict.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);

/// Number of former addresses that a node recognises as its own.
const FORMER_ADDRESSES: usize = 4;

/// Other bearers of this node's id, and the claims that this node has yet to surpass.
#[derive(Clone, Debug)]
pub(super) struct Rivalry<A> {
    rival: Option<Rival<A>>,
    /// The greatest claim to surpass, and when.
    pending: Option<(Instant, Incarnation)>,
    /// When this node last surpassed a claim.
    surpassed: Option<Instant>,
    /// Duels in a row, and the end of the last one.
    duels: (u32, Instant),
    /// Whether a rival has answered in one of these duels.
    proven: bool,
    reported: Option<Instant>,
    former: Vec<A>,
}

/// Another process that claims this node's id and may be live.
#[derive(Clone, Debug)]
struct Rival<A> {
    incarnation: Incarnation,
    address: A,
    nonce: u32,
    pings: u8,
    next: Instant,
}

impl<A> Rivalry<A> {
    pub(super) fn new() -> Self {
        Self {
            rival: None,
            pending: None,
            surpassed: None,
            duels: (0, Instant::ORIGIN),
            proven: false,
            reported: None,
            former: Vec::new(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        let rival = self.rival.as_ref().map(|rival| rival.next);
        time::earliest([rival, self.pending.map(|(at, _)| at)])
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(rival) = &mut self.rival {
            rival.next = rival.next + pause;
        }
    }

    /// Notes an address that this node gives up.
    pub(super) fn move_from(&mut self, address: A) {
        self.former.truncate(FORMER_ADDRESSES - 1);
        self.former.insert(0, address);
    }

    /// Returns the pause before this node surpasses a rival.
    fn pause(&self, now: Instant) -> Duration {
        let (duels, last) = self.duels;
        if duels == 0 || now.saturating_duration_since(last) > DUELS_REMEMBERED {
            return Duration::ZERO;
        }
        let most = if self.proven { MAX_PROVEN_DOUBLINGS } else { MAX_SILENT_DOUBLINGS };
        PAUSE * (1 << (duels - 1).min(most))
    }

    /// Counts a duel. Returns how many there were in a row.
    fn count_duel(&mut self, now: Instant) -> u32 {
        let (duels, last) = &mut self.duels;
        if now.saturating_duration_since(*last) > DUELS_REMEMBERED {
            (*duels, self.proven) = (0, false);
        }
        *duels = duels.saturating_add(1);
        *last = now;
        *duels
    }
}

impl<A: Address> OwnClaim<A> {
    /// Surpasses a greater claim of this node's id: at once, or a little later if it has just
    /// surpassed another.
    pub(super) fn surpass(&mut self, state: &mut State<A>, other: Incarnation) {
        let last = self.rivalry.surpassed;
        let at = last.map_or(state.now, |last| last + state.config.rumors.interval);
        self.surpass_at(state, other, at);
    }

    /// Surpasses another claim of this node's id at a time.
    fn surpass_at(&mut self, state: &mut State<A>, other: Incarnation, at: Instant) {
        let pending = &mut self.rivalry.pending;
        let (at, other) =
            pending.map_or((at, other), |(known, than)| (known.min(at), than.max(other)));
        if at > state.now {
            *pending = Some((at, other));
            return;
        }
        *pending = None;
        let ours = own_incarnation(state);
        if other < ours {
            return;
        }
        self.rivalry.surpassed = Some(state.now);
        let next = if other.generation() == ours.generation() {
            other.next()
        } else {
            other.epoch.next().map(|epoch| Incarnation { epoch, number: 0, ..ours })
        };
        self.advance(state, next, |_| ());
    }

    /// Handles a claim of this very life at an address that is not this node's: either somebody
    /// lies, or another process runs from a copy of this one's memory.
    pub(super) fn on_copy(&mut self, state: &mut State<A>, other: Incarnation, address: &A) {
        if self.rivalry.former.contains(address) {
            return self.surpass(state, other);
        }
        let at = state.now + self.rivalry.pause(state.now);
        if self.rivalry.pending.is_none() {
            self.rivalry.count_duel(state.now);
        }
        self.surpass_at(state, other, at);
        self.question(state, other, address.clone());
    }

    /// Begins to ping another bearer of this node's id that has a better claim.
    pub(super) fn question(&mut self, state: &State<A>, incarnation: Incarnation, address: A) {
        let known = self.rivalry.rival.as_ref();
        let pending = self.rivalry.pending.is_some_and(|(_, than)| than > incarnation);
        if !pending
            && known.is_none_or(|rival| rival.incarnation.generation() < incarnation.generation())
        {
            let nonce = self.rng.next_u32();
            let rival = Rival { incarnation, address, nonce, pings: 0, next: state.now };
            self.rivalry.rival = Some(rival);
        }
    }

    /// Handles a ping. Returns whether it is this node's own question to a rival, come back: the
    /// address leads to this node, and there is no rival.
    pub(crate) fn on_ping(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(rival) = self.rivalry.rival.take_if(|rival| rival.nonce == nonce) else {
            return false;
        };
        self.surpass(state, rival.incarnation);
        true
    }

    /// Handles an ack for which no probe waits. Returns whether it came from the other bearer of
    /// this node's id, which then lives.
    pub(crate) fn on_rival_ack(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(rival) = self.rivalry.rival.take_if(|rival| rival.nonce == nonce) else {
            return false;
        };
        self.rivalry.count_duel(state.now);
        self.end_duel(state, rival, true);
        true
    }

    /// Reports a proven rival, and surpasses its claim after a pause, unless this node stops.
    fn end_duel(&mut self, state: &mut State<A>, rival: Rival<A>, proven: bool) {
        self.rivalry.proven |= proven;
        let Rival { incarnation, address, .. } = rival;
        if proven {
            let stops = state.config.on_conflict == OnConflict::Stop;
            self.report(state, address, stops);
            if stops {
                return;
            }
        }
        if incarnation > own_incarnation(state) {
            let at = state.now + self.rivalry.pause(state.now);
            self.surpass_at(state, incarnation, at);
        }
    }

    /// Reports a conflict, but not more than once an hour.
    pub(super) fn report(&mut self, state: &mut State<A>, address: A, stops: bool) {
        let recent = |at: Instant| state.now.saturating_duration_since(at) < REPORT_INTERVAL;
        if stops || !self.rivalry.reported.is_some_and(recent) {
            self.rivalry.reported = Some(state.now);
            let mut cx = state.cx();
            cx.emit(Event::Local(LocalEvent::Conflict { address }));
            if stops {
                cx.push(Effect::Stop);
            }
        }
    }

    pub(super) fn on_rivalry_timeout(&mut self, state: &mut State<A>) {
        if let Some((at, other)) = self.rivalry.pending.filter(|(at, _)| *at <= state.now) {
            self.surpass_at(state, other, at);
        }
        let due = |rival: &mut Rival<A>| rival.next <= state.now;
        let Some(mut rival) = self.rivalry.rival.take_if(due) else { return };
        if rival.pings == MAX_PINGS {
            let duels = self.rivalry.count_duel(state.now);
            return self.end_duel(state, rival, duels >= TELLING_DUELS);
        }
        rival.pings += 1;
        rival.next = state.now + state.config.detector.probe_timeout;
        let (address, nonce) = (rival.address.clone(), rival.nonce);
        let target_tag = state.table.target_tag(&own_id(state), rival.incarnation);
        self.rivalry.rival = Some(rival);
        let ping = DetectorDraft::Ping { nonce, target_tag, attach: None, ring: None };
        state.cx().push(Effect::SendTo { address, draft: Draft::Detector(ping) });
    }
}
