//! The pool of outgoing streams: when to dial, what to write and when to close.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::{Duration, Instant};

use super::queue::Queue;
use super::stats::StreamStats;
use super::wire::{write_hello, write_keepalive};
use super::{IDLE_TIMEOUT, MAX_AGE, MAX_STREAMS, STALL_TIMEOUT};
use crate::entropy::repeatable_hash;
use crate::wait::{Notifier, Notifiers};

/// Minimum time between two dials to one address.
const DIAL_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time between two keepalives. They travel only with datagrams, so an idle stream has none.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Time by which a stream may end before [`MAX_AGE`], so that the streams of a cluster do not end together.
const AGE_JITTER: Duration = Duration::from_mins(10);

/// An entry of the pool. A later entry for the same address has another number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamId {
    pub(crate) to: SocketAddr,
    number: u64,
}

#[derive(Default)]
pub(crate) struct Outbound {
    /// Ordered, so that evictions and wake-ups are repeatable.
    streams: BTreeMap<SocketAddr, Stream>,
    next_number: u64,
    /// The addresses whose last connection has stalled, and may still deliver old datagrams.
    stalled: BTreeSet<SocketAddr>,
    /// The address of this node in each hello.
    sender: Option<SocketAddr>,
    /// Whether the streams that other hosts have acknowledged all had the default source. An ack for the advertised
    /// address is final, so an outage or a dead peer then changes nothing.
    uses_default_source: Option<bool>,
    /// Whether the node has stopped, so that no datagram will follow.
    is_closing: bool,
    counters: StreamStats,
    /// The writers to wake once the pool is unlocked.
    pub(crate) due: Notifiers,
}

/// The stream to one address. It outlives its connections, and has at most one at a time.
struct Stream {
    number: u64,
    queue: Queue,
    last_used: Instant,
    next_dial: Instant,
    connection: Option<Connection>,
    /// Whether its last dial had the default source, if that got no answer.
    unanswered_source: Option<bool>,
    /// Notified when its writer may have something to do.
    changed: Notifier,
}

struct Connection {
    /// The address in its hello, once that is written.
    sender: Option<SocketAddr>,
    /// Whether it has the default source, if it leads to another host.
    uses_default_source: Option<bool>,
    ends: Instant,
    next_keepalive: Instant,
    /// When the connection counts as stalled, while a keepalive awaits its ack.
    ack_due: Option<Instant>,
}

/// What the writer of a connection does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Write,
    Close,
    /// Abort a connection that accepts bytes but does not deliver them.
    Abort,
}

impl Outbound {
    /// Queues a datagram from this node's current address. Returns the stream if it is new, and needs a writer.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        from: SocketAddr,
        to: SocketAddr,
        datagram: &[u8],
    ) -> Option<(StreamId, Notifier)> {
        if self.sender.replace(from) != Some(from) {
            self.uses_default_source = None;
        }
        let new = (!self.streams.contains_key(&to)).then(|| self.insert(now, to));
        let stream = self.streams.get_mut(&to).expect("it was there, or is inserted");
        if stream.queue.is_empty() {
            self.due.push(stream.changed.clone());
        }
        stream.last_used = now;
        self.counters.datagrams_dropped +=
            stream.queue.expire(now, 0) + stream.queue.push(now, datagram);
        new
    }

    fn insert(&mut self, now: Instant, to: SocketAddr) -> (StreamId, Notifier) {
        if self.streams.len() >= MAX_STREAMS
            && let Some((&oldest, _)) = self.streams.iter().min_by_key(|(_, it)| it.last_used)
        {
            self.counters.evicted += 1;
            self.remove(oldest);
        }
        let number = self.next_number;
        let changed = Notifier::default();
        self.next_number += 1;
        let stream = Stream {
            number,
            queue: Queue::default(),
            last_used: now,
            next_dial: now,
            connection: None,
            unanswered_source: None,
            changed: changed.clone(),
        };
        self.streams.insert(to, stream);
        (StreamId { to, number }, changed)
    }

    fn remove(&mut self, to: SocketAddr) {
        if let Some(stream) = self.streams.remove(&to) {
            self.counters.datagrams_dropped += stream.queue.count();
            self.due.push(stream.changed);
        }
    }

    pub(crate) fn contains(&self, id: StreamId) -> bool {
        self.streams.get(&id.to).is_some_and(|stream| stream.number == id.number)
    }

    /// Returns a stream that is still in the pool, without its expired datagrams.
    fn stream(&mut self, now: Instant, id: StreamId) -> Option<&mut Stream> {
        let stream = self.streams.get_mut(&id.to).filter(|stream| stream.number == id.number)?;
        // The peer closes a stream without a datagram, so one must outlast a slow dial.
        let is_dialing = stream.connection.as_ref().is_some_and(|it| it.sender.is_none());
        self.counters.datagrams_dropped += stream.queue.expire(now, is_dialing.into());
        Some(stream)
    }

    /// Breaks with `true` if the writer must dial and `false` if it must exit, or continues with the time to poll
    /// again.
    pub(crate) fn poll_dial(&mut self, now: Instant, id: StreamId) -> ControlFlow<bool, Instant> {
        let jitter =
            repeatable_hash((self.sender, id.to, self.counters.dialed)) % AGE_JITTER.as_secs();
        let is_closing = self.is_closing;
        let Some(stream) = self.stream(now, id) else { return Break(false) };
        let is_early = now < stream.next_dial;
        if is_early && !is_closing {
            return Continue(stream.next_dial);
        }
        if is_early || stream.queue.is_empty() {
            self.remove(id.to);
            return Break(false);
        }
        stream.next_dial = now + DIAL_INTERVAL;
        let ends = now + MAX_AGE - Duration::from_secs(jitter);
        stream.connection = Some(Connection {
            sender: None,
            uses_default_source: None,
            ends,
            next_keepalive: now,
            ack_due: None,
        });
        self.counters.dialed += 1;
        Break(true)
    }

    /// Returns whether the current dial to another host uses the default source instead of the advertised address.
    pub(crate) fn choose_source(&mut self, to: SocketAddr) -> bool {
        let preferred = self.uses_default_source;
        let Some(Stream { connection: Some(connection), unanswered_source, .. }) =
            self.streams.get_mut(&to)
        else {
            return preferred == Some(true);
        };
        let uses_default = match (preferred, *unanswered_source) {
            (Some(false), _) | (None, None) => false,
            (_, Some(had_default)) => !had_default,
            (Some(true), None) => true,
        };
        connection.uses_default_source = Some(uses_default);
        uses_default
    }

    /// Returns whether only streams from the default source have been acknowledged.
    pub(crate) fn only_default_works(&self) -> bool {
        self.uses_default_source == Some(true)
    }

    /// Breaks with the writer's next action, or continues with the time to poll again. Fills `chunk` for a write.
    pub(crate) fn poll_write(
        &mut self,
        now: Instant,
        id: StreamId,
        chunk: &mut Vec<u8>,
    ) -> ControlFlow<Action, Instant> {
        let Some(sender) = self.sender else { return Break(Action::Close) };
        let is_closing = self.is_closing;
        let is_replacement = self.stalled.contains(&id.to);
        let Some(Stream { queue, last_used, connection: Some(connection), .. }) =
            self.stream(now, id)
        else {
            return Break(Action::Close);
        };
        if connection.ack_due.is_some_and(|due| now >= due) {
            return Break(Action::Abort);
        }
        let ends = connection.ends.min(*last_used + IDLE_TIMEOUT);
        let has_moved = connection.sender.is_some_and(|before| before != sender);
        if now >= ends || has_moved || (is_closing && queue.is_empty()) {
            return Break(Action::Close);
        }
        if queue.is_empty() {
            return Continue(connection.ack_due.map_or(ends, |due| due.min(ends)));
        }
        chunk.clear();
        if connection.sender.replace(sender).is_none() {
            write_hello(chunk, sender);
            if is_replacement {
                write_keepalive(chunk);
            }
        }
        queue.take(chunk);
        if connection.ack_due.is_none() && now >= connection.next_keepalive {
            write_keepalive(chunk);
            connection.next_keepalive = now + KEEPALIVE_INTERVAL;
            connection.ack_due = Some(now + STALL_TIMEOUT);
        }
        Break(Action::Write)
    }

    /// Records the ack of a keepalive.
    pub(crate) fn acknowledged(&mut self, now: Instant, id: StreamId) {
        if let Some(Stream { connection: Some(connection), .. }) = self.stream(now, id) {
            connection.ack_due = None;
            let answered = connection.uses_default_source;
            self.stalled.remove(&id.to);
            if self.uses_default_source != Some(false) {
                self.uses_default_source = answered.or(self.uses_default_source);
            }
        }
    }

    /// Records the end of a connection, or of its dial.
    pub(crate) fn disconnected(&mut self, now: Instant, id: StreamId, error: Option<ErrorKind>) {
        self.counters.failed += u64::from(error.is_some());
        // A refusal is an answer. A source that the host lacks, which `ip_nonlocal_bind` lets it bind, has no route.
        let is_silent = matches!(error, Some(ErrorKind::TimedOut | ErrorKind::NetworkUnreachable));
        let Some(stream) = self.stream(now, id) else { return };
        let connection = stream.connection.take();
        let source = connection.as_ref().and_then(|it| it.uses_default_source);
        stream.unanswered_source = source.filter(|_| is_silent);
        if is_silent && connection.is_some_and(|it| it.sender.is_some()) {
            if self.stalled.len() == MAX_STREAMS {
                self.stalled.pop_first();
            }
            self.stalled.insert(id.to);
        }
    }

    /// Allows an immediate dial to a peer that has dialed this node. It may have just restarted, and is waiting for
    /// replies.
    pub(crate) fn allow_dial(&mut self, now: Instant, to: SocketAddr) {
        if let Some(stream) = self.streams.get_mut(&to) {
            stream.next_dial = now;
            self.due.push(stream.changed.clone());
        }
    }

    /// Ends each stream once its queue is empty.
    pub(crate) fn close(&mut self) {
        self.is_closing = true;
        self.due.extend(self.streams.values().map(|stream| stream.changed.clone()));
    }

    pub(crate) fn stats(&self) -> StreamStats {
        let connections = self.streams.values().filter_map(|stream| stream.connection.as_ref());
        StreamStats {
            outgoing: connections.filter(|connection| connection.sender.is_some()).count(),
            queued_bytes: self.streams.values().map(|stream| stream.queue.len()).sum(),
            ..self.counters
        }
    }
}

#[cfg(test)]
mod tests;
