//! The records of a run: its trace hash, counters, and logged events.

use gossip_core::{Event, Instant, Member, MemberEvent};
use twox_hash::XxHash3_64;

use crate::network::traffic::Traffic;

/// An event recorded by [`Sim::record`](crate::Sim::record).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEvent {
    /// The virtual time of the event.
    pub at: Instant,
    /// The index of the node that reported it.
    pub node: usize,
    /// The event.
    pub event: Event<u32>,
}

impl LoggedEvent {
    /// Returns the member if the event is a [`MemberEvent::Failed`].
    #[must_use]
    pub fn failed(&self) -> Option<&Member<u32>> {
        match &self.event {
            Event::Member(MemberEvent::Failed { member, .. }) => Some(member),
            _ => None,
        }
    }
}

/// A datagram observed by [`Sim::tap`](crate::Sim::tap).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PacketTap<'a> {
    /// The virtual time of the observation.
    pub at: Instant,
    /// The index of the sending or receiving node.
    pub node: usize,
    /// Where the datagram was observed.
    pub place: Place,
    /// The datagram in wire format.
    pub bytes: &'a [u8],
}

/// The point at which a datagram was observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The sender has sent the datagram, which may still be lost.
    Departure,
    /// The receiver is reading the datagram.
    Arrival,
    /// The datagram reached a host with no process.
    NobodyThere,
}

/// The tap of all datagrams.
type Tap = Box<dyn FnMut(PacketTap<'_>) + Send>;

/// The filter of logged events.
type Filter = Box<dyn FnMut(&LoggedEvent) -> bool + Send>;

#[derive(Default)]
pub(crate) struct Log {
    filter: Option<Filter>,
    tap: Option<Tap>,
    pub(crate) events: Vec<LoggedEvent>,
    pub(crate) trace: u64,
    pub(crate) delivered: u64,
    pub(crate) lost: u64,
    pub(crate) false_deaths: u64,
    pub(crate) total: Traffic,
    pub(crate) by_second: Vec<Traffic>,
}

impl Log {
    pub(crate) fn set_filter(&mut self, filter: Filter) {
        self.filter = Some(filter);
    }

    pub(crate) fn set_tap(&mut self, tap: Option<Tap>) {
        self.tap = tap;
    }

    pub(crate) fn tap_datagram(&mut self, at: Instant, node: usize, place: Place, bytes: &[u8]) {
        if let Some(tap) = &mut self.tap {
            tap(PacketTap { at, node, place, bytes });
        }
    }

    pub(crate) fn record_event(&mut self, at: Instant, node: usize, event: Event<u32>) {
        let Some(filter) = &mut self.filter else { return };
        let logged = LoggedEvent { at, node, event };
        if filter(&logged) {
            self.events.push(logged);
        }
    }

    /// Adds bytes that a node received to the trace hash.
    pub(crate) fn record_delivery(&mut self, at: Instant, from: u32, to: usize, bytes: &[u8]) {
        const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
        let ends = u64::from(from) << 32 | to as u64;
        let key = (self.trace ^ at.as_micros()).wrapping_mul(ODD).rotate_left(32) ^ ends;
        self.trace = XxHash3_64::oneshot_with_seed(key, bytes);
        self.delivered += 1;
    }

    pub(crate) fn record_sent(&mut self, at: Instant, traffic: Traffic) {
        let second = (at.as_micros() / 1_000_000) as usize;
        if self.by_second.len() <= second {
            self.by_second.resize(second + 1, Traffic::default());
        }
        self.by_second[second] += traffic;
        self.total += traffic;
    }
}
