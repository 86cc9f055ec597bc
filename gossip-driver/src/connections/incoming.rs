//! All incoming connections, and when the listener pauses.
//!
//! A connection starts in [`Admission`], which limits it by source address and lets it make one request. If its first
//! frame names a live member, [`Connections::promote`] moves it to [`MemberConnections`], which limits it by member and
//! can keep it alive.

use std::collections::BTreeMap;
use std::mem::take;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use gossip_core::RequestsConfig;

use super::admission::{Admission, BACKLOG_WAIT, Closed, ConnectionId};
use super::members::{MemberConnections, Sender};
use crate::wait::notifier::{Notifier, Notifiers};

/// Number of open connections at which the listener pauses.
const MAX_CONNECTIONS: usize = 576;

/// Number of open connections from which an address is a non-member's unless it is advertised or has been served. An
/// eavesdropper who copies members' headers thus cannot pause the listener.
const MAX_UNTRUSTED: usize = 384;

/// Number of closing connections beyond the free slots at which the listener pauses. An adapter that accepts faster
/// than it closes would run out of file descriptors.
const MAX_CLOSING: usize = 64;

/// Minimum time between two pauses for non-members, so that a flood hardly delays members.
const BURST_INTERVAL: Duration = Duration::from_secs(5);

/// The admitted connections, and how to wake their tasks.
#[derive(Debug)]
pub(crate) struct Connections {
    pub(crate) admission: Admission,
    pub(crate) members: MemberConnections,
    /// The signals of the connections that are not closing.
    signals: BTreeMap<ConnectionId, Arc<Signal>>,
    /// Number of connections that were told to close, and still hold a socket.
    closing: usize,
    max_timeout: Duration,
    /// When non-members last filled their slots. The listener then pauses, in case they are behind a sidecar.
    burst_at: Option<Instant>,
    /// Notified when the listener may be able to resume.
    pub(crate) slot_freed: Notifier,
    due: Notifiers,
}

impl Connections {
    pub(crate) fn new(config: &RequestsConfig) -> Self {
        Self {
            admission: Admission::new(config.timeout, config.frame_limit()),
            members: MemberConnections::new(config),
            signals: BTreeMap::new(),
            closing: 0,
            max_timeout: config.max_timeout(),
            burst_at: None,
            slot_freed: Notifier::default(),
            due: Notifiers::new(),
        }
    }

    /// Returns until when newcomers should wait in the backlog, unless a slot becomes free before.
    pub(crate) fn waiting_until(&self, now: Instant) -> Option<Instant> {
        if self.closing >= self.admission.free_slots() + MAX_CLOSING
            || self.signals.len() + self.closing >= MAX_CONNECTIONS
        {
            return Some(now + BACKLOG_WAIT);
        }
        let burst_until = self.burst_at.map(|at| at + BACKLOG_WAIT);
        self.admission.waiting_until().max(burst_until).filter(|&until| until > now)
    }

    /// Admits a connection. The node has `peers` live peers, and `listed` members advertise `ip`.
    pub(crate) fn admit(
        &mut self,
        now: Instant,
        ip: IpAddr,
        listed: usize,
        peers: usize,
    ) -> Option<(ConnectionId, Arc<Signal>)> {
        let counts_unlisted = self.signals.len() < MAX_UNTRUSTED || self.members.has_served(ip);
        let known = if counts_unlisted { listed.max(self.members.members_at(ip)) } else { listed };
        // A proxy may carry the connections of any member.
        let members = if self.admission.peers.are_proxied { peers.max(1) } else { known };
        let protected = self.admission.admit_protected(now, ip, known, now + self.max_timeout);
        let admitted = protected.or_else(|| self.admission.admit(now, ip, members))?;
        let may_pause = peers > 0 && self.burst_at.is_none_or(|at| at + BURST_INTERVAL <= now);
        if may_pause && self.admission.is_full_for_non_members() {
            self.burst_at = Some(now);
        }
        if let Some(displaced) = admitted.displaced {
            self.close(displaced, Closed::Displaced);
        }
        if let Some(surplus) = admitted.surplus {
            self.wake(surplus);
        }
        let signal = Arc::<Signal>::default();
        self.signals.insert(admitted.id, Arc::clone(&signal));
        Some((admitted.id, signal))
    }

    /// Moves a connection from admission to the members' connections. Returns `false` if a limit prevents that.
    pub(crate) fn promote(
        &mut self,
        now: Instant,
        id: ConnectionId,
        sender: Sender,
        is_listed: bool,
    ) -> bool {
        let is_trusted =
            is_listed || self.admission.peers.are_proxied || self.members.has_served(sender.ip);
        let has_room = is_trusted || self.signals.len() <= MAX_UNTRUSTED;
        if !has_room
            || !self.signals.contains_key(&id)
            || !self.members.insert(now, id, sender, is_trusted)
        {
            return false;
        }
        self.admission.release(id);
        self.admission.recognize(
            sender.ip,
            self.members.members_at(sender.ip),
            now + self.max_timeout,
        );
        self.due.push(self.slot_freed.clone());
        true
    }

    /// Returns when a connection times out, or closes it if that time has come.
    pub(crate) fn deadline(&mut self, now: Instant, id: ConnectionId) -> Result<Instant, Closed> {
        let deadline = match self.members.deadline(id) {
            Some((deadline, _)) if now < deadline => Ok(deadline),
            Some((_, reason)) => {
                self.admission.close(id, reason);
                Err(reason)
            }
            None => self.admission.deadline(now, id),
        };
        deadline.inspect_err(|&reason| self.close(id, reason))
    }

    /// Tells a connection's task to close it.
    pub(crate) fn close(&mut self, id: ConnectionId, reason: Closed) {
        self.wake(id);
        if let Some(signal) = self.signals.remove(&id) {
            signal.closed.get_or_init(|| reason);
            self.closing += 1;
        }
    }

    /// Forgets a connection that the adapter has closed.
    pub(crate) fn remove(&mut self, id: ConnectionId) {
        if self.signals.remove(&id).is_none() {
            self.closing -= 1;
        }
        self.admission.release(id);
        self.members.remove(id);
        self.due.push(self.slot_freed.clone());
    }

    /// Hands out any memory that was freed, and returns the tasks to wake once this is unlocked.
    pub(crate) fn take_due(&mut self) -> Notifiers {
        while let Some(id) = self.members.grant_next() {
            self.wake(id);
        }
        take(&mut self.due)
    }

    fn wake(&mut self, id: ConnectionId) {
        self.due.extend(self.signals.get(&id).map(|signal| signal.changed.clone()));
    }
}

/// Wakes a connection's task when it must close, has an earlier deadline or has memory for its request.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    pub(crate) closed: OnceLock<Closed>,
    pub(crate) changed: Notifier,
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, NodeId};

    use super::*;

    #[test]
    fn copied_headers_cannot_pause_the_listener() {
        let mut connections = Connections::new(&Config::lan().requests);
        let now = Instant::now();
        let ip = [10, 0, 0, 1].into();
        for number in 0..1_000 {
            let (id, _) = connections.admit(now, ip, 0, 100).unwrap();
            let member = NodeId::from_u128(number % 100);
            connections.promote(now, id, Sender { member, ip }, false);
        }
        assert_eq!(connections.signals.len(), MAX_UNTRUSTED + 32);
    }
}
