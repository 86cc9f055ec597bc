//! What the applications of a run did and saw. Times count from its start, and all numbers are indices.

use std::ops::RangeInclusive;
use std::time::Duration;

use gossip_tokio::NodeId;

use super::plan::Stop;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct History {
    pub(super) processes: Vec<Process>,
    pub(super) tag_changes: Vec<TagChange>,
    pub(super) writes: Vec<Write>,
    pub(super) barriers: Vec<Barrier>,
    pub(super) messages: Vec<Message>,
    pub(super) requests: Vec<Request>,
    pub(super) turns: Vec<Turn>,
}

/// One generation of a member.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Process {
    pub(super) member: usize,
    pub(super) id: NodeId,
    pub(super) started: Duration,
    pub(super) is_restored: bool,
    /// When `ready` succeeded or `is_ready` became true, whichever came first.
    pub(super) ready: Option<Duration>,
    /// When it had joined or founded the cluster. A lease voter is ready only later, once it votes.
    pub(super) joined: Option<Duration>,
    pub(super) stopped: Option<(Duration, Stop)>,
    pub(super) seen: Seen,
}

/// What the subscriptions of a process yielded, in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Seen {
    pub(super) members: Vec<MemberChange>,
    pub(super) tag_changes: Vec<Arrival>,
    pub(super) reads: Vec<Read>,
    pub(super) messages: Vec<Arrival>,
    pub(super) gaps: Vec<Gap>,
    /// The bytes that the node had sent at each multiple of [`TRAFFIC_INTERVAL`].
    pub(super) traffic: Vec<(Duration, u64)>,
}

pub(super) const TRAFFIC_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct MemberChange {
    pub(super) at: Duration,
    pub(super) process: usize,
    pub(super) listed: Listed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listed {
    Live,
    Dead,
    Left,
}

/// When an operation reached a process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Arrival {
    pub(super) at: Duration,
    pub(super) operation: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Gap {
    pub(super) at: Duration,
    pub(super) load: usize,
    pub(super) publisher: NodeId,
    pub(super) sequences: RangeInclusive<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct TagChange {
    pub(super) process: usize,
    pub(super) at: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) load: usize,
    pub(super) index: usize,
    /// It is `None` for a shared key.
    pub(super) owner: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Write {
    pub(super) process: usize,
    pub(super) at: Duration,
    pub(super) key: Key,
    pub(super) effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Set { ttl: Option<Duration> },
    Remove,
}

/// A change that a key watch reported.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Read {
    pub(super) at: Duration,
    pub(super) key: Key,
    /// The write whose value the key has, or `None` if the key is gone.
    pub(super) value: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Barrier {
    /// The last write of its process before it.
    pub(super) write: usize,
    pub(super) passed: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Message {
    pub(super) process: usize,
    pub(super) load: usize,
    pub(super) begun: Duration,
    /// The sequence number, once `publish` has succeeded.
    pub(super) sequence: Option<u64>,
}

/// A call or a reliable send.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request {
    pub(super) process: usize,
    pub(super) load: usize,
    pub(super) to: usize,
    pub(super) begun: Duration,
    pub(super) ended: Option<(Duration, Result<(), RequestError>)>,
    pub(super) arrivals: Vec<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum RequestError {
    Call(gossip_tokio::direct::CallError),
    Send(gossip_tokio::direct::SendError),
}

/// One call of `acquire`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Turn {
    pub(super) process: usize,
    pub(super) begun: Duration,
    pub(super) tenure: Option<Tenure>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Tenure {
    pub(super) token: u64,
    pub(super) acquired: Duration,
    /// The last time at which `is_held` was true. It never was if the lease expired during a pause.
    pub(super) last_held: Option<Duration>,
    pub(super) is_lost: bool,
}

impl Tenure {
    /// The longest step of work, before each of which the holder checks its lease.
    pub(super) const STEP: Duration = Duration::from_millis(50);
}

impl Write {
    pub(super) fn is_removal(&self) -> bool {
        self.effect == Effect::Remove
    }
}

impl Process {
    /// Returns whether the process ran all the time from `from` to `to`.
    pub(super) fn runs(&self, from: Duration, to: Duration) -> bool {
        self.started <= from && self.stopped.is_none_or(|(at, _)| at > to)
    }

    pub(super) fn survives(&self) -> bool {
        self.stopped.is_none()
    }

    pub(super) fn is_ready_by(&self, time: Duration) -> bool {
        self.ready.is_some_and(|ready| ready <= time)
    }
}
