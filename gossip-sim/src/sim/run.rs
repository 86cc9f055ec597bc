//! The loop: one entry of the timeline after the other, from the network into a node, and from the
//! node into the network.

use gossip_core::{Event, Instant, LocalEvent, Member, MemberEvent, Status};

use crate::Sim;
use crate::host::{Input, NEVER, State};
use crate::invariants::keys::within_limits;
use crate::network::packets::Slot;
use crate::network::traffic::Traffic;
use crate::report::log::Place;
use crate::sim::{Bearers, Entry};

impl Sim {
    /// Runs the next entry, unless it is later than `limit`.
    pub(crate) fn step(&mut self, limit: Instant) -> bool {
        let Some((at, entry)) = self.timeline.pop(limit.as_micros()) else { return false };
        self.now = Instant::from_micros(at);
        match entry {
            Entry::Wake(index) => self.wake(index as usize),
            Entry::Packet(slot) => self.enter_downlink(slot),
            Entry::Received(slot) => {
                let to = self.packets.get(slot).to as usize;
                self.deliver(to, Input::Datagram(slot));
            }
            Entry::Segments(connection) => self.segments(connection),
            Entry::Deadline(connection) => self.expire(connection),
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
        if host.wake != self.now.as_micros() {
            return;
        }
        host.wake = NEVER;
        let now = host.clock.shows(self.now);
        if !matches!(host.state, State::Running | State::Stalled) {
            return;
        }
        self.tell_wall_clock(index);
        if let Some(node) = &mut self.hosts[index].node
            && node.poll_timeout().is_some_and(|timeout| timeout <= now)
        {
            node.handle_timeout(now);
            self.drain(index);
            let timeout = self.node(index).poll_timeout();
            self.check(index, timeout.is_none_or(|timeout| timeout > now), || {
                format!("after its timer fired it wants to be woken at {timeout:?}")
            });
        }
        if self.hosts[index].app.as_ref().is_some_and(|app| app.is_due(now)) {
            self.act(index, |app, cx| app.on_timeout(cx));
            self.drain(index);
            if self.hosts[index].app.as_ref().is_some_and(|app| app.is_due(now)) {
                self.fail(index, "after its deadline its application wants to be woken again");
            }
        }
        self.hosts[index].save_keys(self.now);
        self.read(index);
        self.arm(index);
    }

    /// Lets a node read the input that waits, as long as its host has the time.
    pub(crate) fn read(&mut self, index: usize) {
        while let Some(input) = self.hosts[index].next_input(self.now) {
            self.handle(index, input);
        }
    }

    /// Schedules the next deadline of the node and its application. Moving a timer back is free: the
    /// earlier entry stays, and has no effect.
    pub(crate) fn arm(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if matches!(host.state, State::Running | State::Stalled)
            && let Some(due) = host.due()
        {
            let at = due.max(self.now).as_micros();
            if at < host.wake {
                host.wake = at;
                self.timeline.push(at, Entry::Wake(index as u32));
            }
        }
    }

    fn enter_downlink(&mut self, slot: Slot) {
        let (now, packet) = (self.now.as_micros(), self.packets.get(slot));
        let to = packet.to as usize;
        match self.links.accesses.receive(now, to, packet.bytes().len()) {
            Some(at) if at == now => self.deliver(to, Input::Datagram(slot)),
            Some(at) => self.timeline.push(at, Entry::Received(slot)),
            None => self.lose(slot),
        }
    }

    /// Handles input that arrives at a host.
    pub(crate) fn deliver(&mut self, index: usize, input: Input) {
        let host = &mut self.hosts[index];
        if !host.state.has_process() {
            if let Input::Datagram(slot) = input {
                let bytes = self.packets.get(slot).bytes();
                self.log.passes(self.now, index, Place::NobodyThere, bytes);
            }
            return self.discard(input);
        }
        if host.state == State::Running && host.inbox.is_empty() && host.is_free(self.now) {
            return self.handle(index, input);
        }
        let has_room = host.state != State::Asleep && host.inbox.len() < self.config.backlog;
        if matches!(input, Input::Datagram(_)) && !has_room {
            return self.discard(input);
        }
        host.inbox.push_back(input);
        self.arm(index);
    }

    pub(crate) fn discard(&mut self, input: Input) {
        match input {
            Input::Datagram(slot) => self.lose(slot),
            Input::Request(connection) | Input::Reply(connection) | Input::Failed(connection) => {
                self.connections.release(connection);
            }
        }
    }

    fn lose(&mut self, slot: Slot) {
        self.log.lost += 1;
        self.packets.give_back(slot);
    }

    /// Lets a running node read its input. The node counts what it refuses.
    pub(crate) fn handle(&mut self, index: usize, input: Input) {
        let host = &mut self.hosts[index];
        let now = host.clock.shows(self.now);
        let Some(node) = &mut host.node else { return self.discard(input) };
        match input {
            Input::Datagram(slot) => {
                let packet = self.packets.get(slot);
                let from = packet.from;
                self.log.delivered(self.now, from, index, packet.bytes());
                self.log.passes(self.now, index, Place::Arrival, packet.bytes());
                _ = node.handle_datagram(now, &from, packet.bytes());
                self.packets.give_back(slot);
                host.work(self.now);
            }
            Input::Request(connection) => self.handle_request(index, connection),
            Input::Reply(connection) => self.handle_reply(index, connection),
            Input::Failed(connection) => {
                node.handle_request_failed(now, self.connections[connection].id);
                self.connections.release(connection);
            }
        }
        self.drain(index);
    }

    /// Drains the outputs of a node, as a driver must after each call, and those that follow from
    /// the answers of its application to events. While the host is stalled, datagrams and requests
    /// stay in the node.
    pub(crate) fn drain(&mut self, index: usize) {
        loop {
            if self.hosts[index].state != State::Stalled {
                self.drain_transmits(index);
                self.drain_requests(index);
            }
            if !self.drain_events(index) {
                return self.arm(index);
            }
        }
    }

    fn drain_transmits(&mut self, index: usize) {
        // One entry of the queue can be several datagrams, which leave one after the other.
        let (mut entries, mut last) = (0, None);
        loop {
            let host = &mut self.hosts[index];
            let (now, source) = (host.clock.shows(self.now), host.source());
            let Some(node) = &mut host.node else { return };
            let budget = node.config().datagram_budget;
            let slot = self.packets.take(budget);
            let packet = self.packets.get(slot);
            let Some(transmit) = node.poll_transmit(now, &mut packet.buffer()[..budget]) else {
                return self.packets.give_back(slot);
            };
            let (to, len) = (transmit.to, transmit.bytes.len());
            packet.set_len(len);
            packet.from = source;
            let limit = node.config().queues.max_transmits;
            self.check(index, (1..=budget).contains(&len), || format!("a datagram of {len} bytes"));
            entries += usize::from(last.replace(to) != Some(to));
            // As many again may have waited for the pace of repair.
            let limit = 2 * limit;
            self.check(index, entries <= limit, || format!("over {limit} queued messages at once"));
            self.count(index, Traffic::datagram(len));
            let bytes = self.packets.get(slot).bytes();
            self.log.passes(self.now, index, Place::Departure, bytes);
            self.route(index, to, slot);
        }
    }

    /// Sends a datagram to an address, as soon as its host has the time.
    fn route(&mut self, from: usize, to: u32, slot: Slot) {
        let ready = self.now.as_micros() + self.hosts[from].work(self.now);
        let to = self.resolve(to);
        let packet = self.packets.get(slot);
        let len = packet.bytes().len();
        let is_absent = || to.is_none_or(|to| !self.hosts[to].state.is_on());
        let departure = self.links.accesses.send(ready, from, len, is_absent);
        let Some((to, departure)) = to.zip(departure) else { return self.lose(slot) };
        packet.to = to as u32;
        let Some(passage) = self.links.send(from, to, len) else { return self.lose(slot) };
        if let Some(delay) = passage.double {
            let copy = self.packets.copy(slot);
            self.timeline.push(departure + delay, Entry::Packet(copy));
        }
        self.timeline.push(departure + passage.delay, Entry::Packet(slot));
    }

    /// Returns the node at an address.
    pub(crate) fn resolve(&self, address: u32) -> Option<usize> {
        self.routes.get(address as usize).copied().flatten()
    }

    pub(crate) fn count(&mut self, index: usize, traffic: Traffic) {
        self.hosts[index].traffic += traffic;
        self.log.sent(self.now, traffic);
    }

    fn drain_requests(&mut self, index: usize) {
        let now = self.clock(index);
        while let Some(node) = &mut self.hosts[index].node
            && let Some(request) = node.poll_request(now, &mut self.frame)
        {
            let (len, limit) = (self.frame.len(), self.hosts[index].config.requests.max_frame);
            self.check(index, len <= limit, || format!("a request of {len} bytes"));
            self.count(index, Traffic::frame(len));
            self.connect(index, &request);
        }
    }

    /// Passes on the events of a node. Returns whether an application heard one, which may have
    /// acted.
    fn drain_events(&mut self, index: usize) -> bool {
        let mut heard = false;
        while let Some(event) = self.hosts[index].node.as_mut().and_then(|node| node.poll_event()) {
            self.told(index, &event);
            self.note_delivery(index, &event);
            heard |= self.act(index, |app, cx| app.on_event(cx, &event)).is_some();
            self.log.event(self.now, index, event);
        }
        self.check_node(index);
        heard
    }

    /// Checks the invariants of a node after its outputs are drained.
    fn check_node(&mut self, index: usize) {
        let host = &self.hosts[index];
        let (Some(checks), Some(node)) = (&mut self.checks, &host.node) else { return };
        let drained = checks.drained(index, node, |subject| self.hosts[subject].local.id);
        let drained = drained.and_then(|()| within_limits(node));
        let (live, limit) = (node.live_peer_count(), host.config.members.max as usize);
        let (noticed, pauses) = (node.stats().traffic.pauses, host.pauses);
        if let Err(violation) = drained {
            self.fail(index, &violation);
        }
        self.check(index, live < limit, || format!("{live} live peers, {limit} is the limit"));
        self.check(index, noticed <= pauses, || {
            format!("{noticed} own pauses instead of {pauses}")
        });
    }

    /// Updates the knowledge of a node after an event.
    fn told(&mut self, index: usize, event: &Event<u32>) {
        if let Event::Member(event) = event {
            self.note_event(index, event);
        }
        match event {
            Event::Member(MemberEvent::Up { member })
            | Event::Member(MemberEvent::Updated { member, .. })
            | Event::Member(MemberEvent::Suspected { member })
            | Event::Member(MemberEvent::Refuted { member })
            | Event::Member(MemberEvent::Failed { member, .. })
            | Event::Member(MemberEvent::Left { member }) => {
                let Some(&Bearers { first, last }) = self.bearers.get(&member.id()) else { return };
                let alive = self.is_alive(last, member);
                let failed = member.status() == Status::Dead;
                if failed && alive && self.hosts[last].state == State::Running {
                    self.log.false_deaths += 1;
                }
                self.tell(index, first, event, alive);
                let live = member.status().is_live() && self.is_present_life(last, member);
                if self.knowledge.is_present(index) {
                    self.knowledge.set(index, last, live);
                }
            }
            Event::Member(MemberEvent::Forgotten { id }) => {
                if let Some(&Bearers { first, .. }) = self.bearers.get(id) {
                    self.tell(index, first, event, false);
                }
            }
            Event::Local(LocalEvent::Left | LocalEvent::Conflict { .. })
                if self.hosts[index].node.as_ref().is_none_or(|node| node.is_stopped()) =>
            {
                self.knowledge.depart(index);
            }
            Event::Lagged { .. } => self.reread(index),
            Event::Key(_) => self.told_of_keys(index, event),
            Event::Topic(_) => self.told_of_message(index, event),
            _ => {}
        }
    }

    fn tell(&mut self, index: usize, subject: usize, event: &Event<u32>, alive: bool) {
        if let Some(checks) = &mut self.checks
            && let Err(violation) = checks.event(index, subject, event, alive)
        {
            self.fail(index, &violation);
        }
    }

    fn told_of_keys(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.keys.event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    fn told_of_message(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.topics.event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    /// Returns whether the process with the life of this record runs.
    fn is_alive(&self, subject: usize, member: &Member<u32>) -> bool {
        self.hosts[subject].node.as_ref().is_some_and(|node| {
            let (own, seen) = (node.local().incarnation(), member.incarnation());
            (own.epoch, own.nonce) == (seen.epoch, seen.nonce)
        })
    }

    /// Returns whether the record is not of an earlier life than the process.
    fn is_present_life(&self, subject: usize, member: &Member<u32>) -> bool {
        member.epoch() >= self.hosts[subject].local.epoch
    }

    /// Reads the table of a node that lost events.
    fn reread(&mut self, index: usize) {
        if let Some(checks) = &mut self.checks {
            checks.reset(index);
        }
        self.knowledge.clear_row(index);
        let Some(node) = &self.hosts[index].node else { return };
        for member in node.members() {
            let Some(&Bearers { first, last }) = self.bearers.get(&member.id()) else { continue };
            if member.id() == self.hosts[index].local.id {
                continue;
            }
            if let Some(checks) = &mut self.checks {
                checks.read(index, first, member);
            }
            if member.status().is_live()
                && self.knowledge.is_present(index)
                && self.is_present_life(last, member)
            {
                self.knowledge.set(index, last, true);
            }
        }
    }

    /// Panics if checks are on and this one fails.
    pub(crate) fn check(&self, index: usize, holds: bool, violation: impl FnOnce() -> String) {
        if self.config.checks && !holds {
            self.fail(index, &violation());
        }
    }

    pub(crate) fn fail(&self, index: usize, violation: &str) -> ! {
        let (seed, now) = (self.config.seed, self.now.as_micros());
        panic!("seed {seed}, {now} us, node {index}: {violation}");
    }
}
