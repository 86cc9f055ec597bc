//! All incoming connections, and when the listener pauses.
//!
//! A connection starts in [`Admission`], which limits it by source address and lets it make one request. If its first
//! frame names a live member, [`Connections::promote`] moves it to [`MemberConnections`], which limits it by member and
//! can keep it alive.

use std::collections::BTreeMap;
use std::mem::take;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use gossip_core::config::RequestsConfig;

use super::admission::{Admission, BACKLOG_WAIT, Closed, ConnectionId};
use super::budget::IdleBudget;
use super::members::{MemberConnections, Sender};
use crate::wait::{Notifier, Notifiers};

/// The unit of the limits on connections. With an open-file limit below 1,024, the idle budget is the unit instead.
const MAX_UNIT: usize = 128;

/// Number of closing connections beyond the free slots at which the listener pauses. An adapter that accepts faster
/// than it closes would run out of file descriptors.
const MAX_CLOSING: usize = 64;

/// The admitted connections, and how to wake their tasks.
pub(crate) struct Connections {
    pub(crate) admission: Admission,
    pub(crate) members: MemberConnections,
    /// The signals of the connections that are not closing.
    signals: BTreeMap<ConnectionId, Arc<Signal>>,
    /// Number of connections that were told to close, and still hold a socket.
    closing: usize,
    /// Admission has two units of slots, and untrusted members' connections get one more. An eavesdropper who copies
    /// members' headers thus cannot pause the listener, which happens at four and a half.
    unit: usize,
    /// Notified when the listener may be able to resume.
    pub(crate) slot_freed: Notifier,
    due: Notifiers,
}

impl Connections {
    pub(crate) fn new(config: &RequestsConfig, budget: IdleBudget) -> Self {
        let unit = budget.max.min(MAX_UNIT);
        Self {
            admission: Admission::new(2 * unit, config.max_timeout(), config.frame_limit()),
            members: MemberConnections::new(config, budget),
            signals: BTreeMap::new(),
            closing: 0,
            unit,
            slot_freed: Notifier::default(),
            due: Notifiers::new(),
        }
    }

    /// Returns until when newcomers should wait in the backlog, unless a slot becomes free before.
    pub(crate) fn waiting_until(&self, now: Instant) -> Option<Instant> {
        if self.closing >= self.admission.free_slots() + MAX_CLOSING
            || self.signals.len() + self.closing >= self.unit * 9 / 2
        {
            return Some(now + BACKLOG_WAIT);
        }
        self.admission.waiting_until().filter(|&until| until > now)
    }

    /// Returns whether members may connect from an address. `is_listed` says whether one advertises it.
    fn is_trusted(&self, ip: IpAddr, is_listed: bool) -> bool {
        is_listed || self.admission.peers.are_proxied || self.members.has_served(ip)
    }

    pub(crate) fn admit(
        &mut self,
        now: Instant,
        ip: IpAddr,
        is_listed: bool,
    ) -> (ConnectionId, Arc<Signal>) {
        let (id, displaced) = self.admission.admit(now, ip, self.is_trusted(ip, is_listed));
        if let Some(displaced) = displaced {
            self.close(displaced, Closed::Displaced);
        }
        let signal = Arc::<Signal>::default();
        self.signals.insert(id, Arc::clone(&signal));
        (id, signal)
    }

    /// Moves a connection from admission to the members' connections. Returns `false` if a limit prevents that.
    pub(crate) fn promote(
        &mut self,
        now: Instant,
        id: ConnectionId,
        sender: Sender,
        is_listed: bool,
    ) -> bool {
        let is_trusted = self.is_trusted(sender.ip, is_listed);
        let has_room = is_trusted || self.members.untrusted() < self.unit;
        if !has_room
            || !self.signals.contains_key(&id)
            || !self.members.insert(now, id, sender, is_trusted)
        {
            return false;
        }
        self.admission.release(id);
        self.due.push(self.slot_freed.clone());
        true
    }

    /// Returns when a connection times out, or closes it if that time has come.
    pub(crate) fn deadline(&mut self, now: Instant, id: ConnectionId) -> Result<Instant, Closed> {
        let admitted = || Some((self.admission.deadline(id)?, Closed::TooSlow));
        let (deadline, reason) =
            self.members.deadline(id).or_else(admitted).ok_or(Closed::Displaced)?;
        if deadline <= now {
            self.admission.close(id, reason);
            self.close(id, reason);
            return Err(reason);
        }
        Ok(deadline)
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

/// Wakes a connection's task when it must close, or has memory for its request.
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
        let mut connections = Connections::new(&Config::lan().requests, IdleBudget::isolated());
        let now = Instant::now();
        let ip = [10, 0, 0, 1].into();
        for number in 0..1_000 {
            let (id, _) = connections.admit(now, ip, false);
            let member = NodeId::from_u128(number % 100);
            connections.promote(now, id, Sender { member, ip }, false);
        }
        assert_eq!(connections.signals.len(), 384);
        // The displaced connections close.
        connections.closing = 0;
        assert_eq!(connections.waiting_until(now), None);
    }

    #[test]
    fn trusted_connections_leave_room_for_a_sidecar() {
        let mut connections = Connections::new(&Config::lan().requests, IdleBudget::isolated());
        let now = Instant::now();
        for (number, is_listed) in (0..=200).map(|number| (number, number < 200)) {
            let ip = [10, 0, 0, number].into();
            let (id, _) = connections.admit(now, ip, is_listed);
            let sender = Sender { member: NodeId::from_u128(number.into()), ip };
            assert!(connections.promote(now, id, sender, is_listed));
        }
    }
}
