//! The event loop, which pops timeline entries and moves packets between the network and the nodes.

use gossip_core::Instant;

use super::{Entry, Sim};
use crate::host::{Input, NEVER, State};
use crate::network::UDP_HEADERS;
use crate::network::packets::Slot;
use crate::network::traffic::Traffic;
use crate::report::log::Place;

impl Sim {
    /// Runs the next entry. Returns `false` if there is none up to `limit`.
    pub(super) fn step(&mut self, limit: Instant) -> bool {
        self.update_clear_paths();
        self.update_lease_liveness();
        let Some((at, entry)) = self.timeline.pop(limit.as_micros()) else { return false };
        self.now = Instant::from_micros(at);
        match entry {
            Entry::Wake(index) => self.wake(index as usize),
            Entry::InTransit(slot) => self.enter_shared_links(slot),
            Entry::Packet(slot) => self.enter_downlink(slot),
            Entry::Received(slot) => {
                let to = self.packets.get(slot).to as usize;
                self.deliver(to, Input::Datagram(slot));
            }
            Entry::Segments(connection) => self.advance_connection(connection),
            Entry::Deadline(connection) => self.handle_request_timeout(connection),
            Entry::Fault(fault) => {
                let fault = self.scheduled[fault as usize].clone();
                self.apply(&fault);
            }
        }
        self.check_properties();
        true
    }

    fn wake(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if host.wake_at != self.now.as_micros() {
            // The timer was rescheduled after this entry was added.
            return;
        }
        host.wake_at = NEVER;
        let now = host.clock.read(self.now);
        if !matches!(host.state, State::Running | State::Stalled) {
            return;
        }
        self.sync_wall_clock(index);
        if let Some(node) = &mut self.hosts[index].node
            && node.poll_timeout().is_some_and(|timeout| timeout <= now)
        {
            node.handle_timeout(now);
            self.drain(index);
            let timeout = self.node(index).poll_timeout();
            self.check(index, timeout.is_none_or(|timeout| timeout > now), || {
                format!("deadline {timeout:?} is still due after `handle_timeout`")
            });
        }
        self.wake_leases(index);
        if self.hosts[index].app.as_ref().is_some_and(|app| app.is_due(now)) {
            self.with_app(index, |app, cx| app.on_timeout(cx));
            self.drain(index);
            if self.hosts[index].app.as_ref().is_some_and(|app| app.is_due(now)) {
                self.fail(index, "`App::due` is still due after `App::on_timeout`");
            }
        }
        self.hosts[index].save_keys(self.now);
        self.read_inbox(index);
        self.arm_timer(index);
    }

    /// Feeds queued input to a node for as long as its host is idle.
    pub(super) fn read_inbox(&mut self, index: usize) {
        while let Some(input) = self.hosts[index].next_input(self.now) {
            self.handle_input(index, input);
        }
    }

    /// Schedules the next deadline of the node and its application. A postponed timer leaves its old entry in the
    /// timeline, where it has no effect.
    pub(super) fn arm_timer(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if matches!(host.state, State::Running | State::Stalled)
            && let Some(due) = host.next_deadline()
        {
            let at = due.max(self.now).as_micros();
            if at < host.wake_at {
                host.wake_at = at;
                self.timeline.push(at, Entry::Wake(index as u32));
            }
        }
    }

    fn enter_shared_links(&mut self, slot: Slot) {
        let now = self.now.as_micros();
        let packet = self.packets.get(slot);
        let size = packet.bytes().len() + UDP_HEADERS;
        match self.links.shared.transmit(now, packet.sender as usize, packet.to as usize, size) {
            Some(at) if at == now => self.enter_downlink(slot),
            Some(at) => self.timeline.push(at, Entry::Packet(slot)),
            None => self.drop_packet(slot),
        }
    }

    fn enter_downlink(&mut self, slot: Slot) {
        let now = self.now.as_micros();
        let packet = self.packets.get(slot);
        let to = packet.to as usize;
        match self.links.accesses.receive(now, to, packet.bytes().len()) {
            Some(at) if at == now => self.deliver(to, Input::Datagram(slot)),
            Some(at) => self.timeline.push(at, Entry::Received(slot)),
            None => self.drop_packet(slot),
        }
    }

    /// Handles input that arrives at a host.
    pub(super) fn deliver(&mut self, index: usize, input: Input) {
        let host = &mut self.hosts[index];
        if !host.state.has_process() {
            if let Input::Datagram(slot) = input {
                let bytes = self.packets.get(slot).bytes();
                self.log.tap_datagram(self.now, index, Place::NobodyThere, bytes);
            }
            return self.discard(input);
        }
        if host.state == State::Running && host.inbox.is_empty() && host.is_idle(self.now) {
            return self.handle_input(index, input);
        }
        let has_room = host.state != State::Asleep && host.inbox.len() < self.config.backlog;
        if matches!(input, Input::Datagram(_)) && !has_room {
            return self.discard(input);
        }
        host.inbox.push_back(input);
        self.arm_timer(index);
    }

    pub(super) fn discard(&mut self, input: Input) {
        match input {
            Input::Datagram(slot) => self.drop_packet(slot),
            Input::Connected(..) => {}
            Input::Request(connection) | Input::Reply(connection) | Input::Failed(connection) => {
                self.connections.release(connection);
            }
        }
    }

    fn drop_packet(&mut self, slot: Slot) {
        self.log.lost += 1;
        self.packets.release(slot);
    }

    /// Passes one input to a running node, which counts any input that it rejects.
    pub(super) fn handle_input(&mut self, index: usize, input: Input) {
        let host = &mut self.hosts[index];
        let now = host.clock.read(self.now);
        let Some(node) = &mut host.node else { return self.discard(input) };
        match input {
            Input::Datagram(slot) => {
                let packet = self.packets.get(slot);
                let from = packet.from;
                self.log.record_delivery(self.now, from, index, packet.bytes());
                self.log.tap_datagram(self.now, index, Place::Arrival, packet.bytes());
                _ = node.handle_datagram(now, &from, packet.bytes());
                self.packets.release(slot);
                host.spend_datagram_time(self.now);
            }
            Input::Connected(id, outcome) => node.handle_connection(now, id, outcome),
            Input::Request(connection) => self.handle_request(index, connection),
            Input::Reply(connection) => self.handle_reply(index, connection),
            Input::Failed(connection) => {
                node.handle_request_failed(now, self.connections[connection].id);
                self.connections.release(connection);
            }
        }
        self.drain(index);
    }

    /// Drains a node's outputs as a driver would, including those caused by the application's reactions to events.
    /// While the host is stalled, datagrams and requests stay queued in the node.
    pub(super) fn drain(&mut self, index: usize) {
        loop {
            if self.hosts[index].state != State::Stalled {
                self.drain_transmits(index);
                self.drain_requests(index);
            }
            if !self.drain_events(index) {
                return self.arm_timer(index);
            }
        }
    }

    fn drain_transmits(&mut self, index: usize) {
        let mut entries = 0;
        let mut last_destination = None;
        loop {
            let host = &mut self.hosts[index];
            let now = host.clock.read(self.now);
            let source = host.source();
            let Some(node) = &mut host.node else { return };
            let budget = node.config().datagram_budget;
            let slot = self.packets.acquire(budget);
            let packet = self.packets.get(slot);
            let Some(transmit) = node.poll_transmit(now, &mut packet.buffer()[..budget]) else {
                return self.packets.release(slot);
            };
            let to = transmit.to;
            let len = transmit.bytes.len();
            packet.set_len(len);
            packet.from = source;
            // Rate-limited anti-entropy has a second queue of the same size.
            let limit = 2 * node.config().queues.max_transmits;
            self.check(index, (1..=budget).contains(&len), || {
                format!("invalid datagram size: {len}")
            });
            // One queue entry can be several consecutive datagrams to the same destination.
            if last_destination != Some(to) {
                last_destination = Some(to);
                entries += 1;
            }
            self.check(index, entries <= limit, || format!("more than {limit} messages queued"));
            self.count_traffic(index, Traffic::datagram(len));
            let bytes = self.packets.get(slot).bytes();
            self.log.tap_datagram(self.now, index, Place::Departure, bytes);
            self.route(index, to, slot);
        }
    }

    /// Sends a datagram as soon as the sending host is idle.
    fn route(&mut self, from: usize, to: u32, slot: Slot) {
        let ready = self.now.as_micros() + self.hosts[from].spend_datagram_time(self.now);
        let to = self.resolve(to);
        let packet = self.packets.get(slot);
        let len = packet.bytes().len();
        let is_receiver_down = || to.is_none_or(|to| !self.hosts[to].state.is_on());
        let departure = self.links.accesses.send(ready, from, len, is_receiver_down);
        let (Some(to), Some(departure)) = (to, departure) else { return self.drop_packet(slot) };
        packet.sender = from as u32;
        packet.to = to as u32;
        let Some(passage) = self.links.send(from, to, len) else { return self.drop_packet(slot) };
        if let Some(delay) = passage.double {
            let copy = self.packets.copy(slot);
            self.timeline.push(departure + delay, Entry::InTransit(copy));
        }
        self.timeline.push(departure + passage.delay, Entry::InTransit(slot));
    }

    /// Returns the node at an address.
    pub(super) fn resolve(&self, address: u32) -> Option<usize> {
        self.routes.get(address as usize).copied().flatten()
    }

    pub(super) fn count_traffic(&mut self, index: usize, traffic: Traffic) {
        self.hosts[index].traffic += traffic;
        self.log.record_sent(self.now, traffic);
    }

    fn drain_requests(&mut self, index: usize) {
        let now = self.clock(index);
        while let Some(node) = &mut self.hosts[index].node
            && let Some(request) = node.poll_request(now, &mut self.frame)
        {
            let len = self.frame.len();
            let limit = self.hosts[index].config.requests.frame_limit();
            self.check(index, len <= limit, || format!("request too large: {len} bytes"));
            self.count_traffic(index, Traffic::frame(len));
            self.connect(index, &request);
        }
    }
}
