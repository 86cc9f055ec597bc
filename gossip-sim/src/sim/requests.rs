//! Requests: connections between hosts in virtual time.

use gossip_core::Request;

use super::{Entry, Sim};
use crate::host::Input;
use crate::network::connection::{ConnectionId, Leg, Sent, Stage};
use crate::network::traffic::Traffic;

impl Sim {
    /// Opens a connection for the request in `self.frame`.
    pub(super) fn connect(&mut self, client: usize, request: &Request<u32>) {
        let server = self.resolve(request.to);
        let life = self.hosts[client].life;
        let id = self.connections.open(
            request.id,
            (client, life),
            server,
            self.hosts[client].clock.reaches(request.deadline).max(self.now),
            &mut self.frame,
        );
        self.connections.retain(id);
        let deadline = self.connections[id].deadline.as_micros();
        self.timeline.push(deadline, Entry::Deadline(id));
        self.connections.retain(id);
        self.segments(id);
    }

    /// Continues a connection, and drops one reference to it.
    pub(super) fn segments(&mut self, id: ConnectionId) {
        let connection = &self.connections[id];
        if !connection.finished {
            if connection.arriving {
                self.arrive(id);
            } else {
                self.send_segments(id);
            }
        }
        self.connections.release(id);
    }

    fn begin(&mut self, id: ConnectionId, stage: Stage, leg: Leg) {
        let connection = &mut self.connections[id];
        (connection.stage, connection.leg, connection.arriving) = (stage, leg, false);
        self.send_segments(id);
    }

    /// Sends the next flight. Without a sender or a receiver, the connection rests until its
    /// deadline.
    fn send_segments(&mut self, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let Some(server) = connection.server else { return };
        let client = connection.client;
        let from_client = connection.stage.is_from_client();
        let (from, to) = if from_client { (client, server) } else { (server, client) };
        let is_on = |host: usize| self.hosts[host].state.is_on();
        if !self.hosts[client].lives(connection.client_life) || !is_on(from) {
            return;
        }
        let now = self.now.as_micros();
        let sent = connection.leg.send(&mut self.links, now, (from, to), is_on(to));
        let (Sent::Partly(pause) | Sent::Wholly(pause)) = sent;
        connection.arriving = matches!(sent, Sent::Wholly(_));
        let at = now.saturating_add(pause);
        if at < connection.deadline.as_micros() {
            self.connections.retain(id);
            self.timeline.push(at, Entry::Segments(id));
        }
    }

    /// Handles the arrival of the last segment.
    fn arrive(&mut self, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let Some(server) = connection.server else { return };
        let host = &self.hosts[server];
        match connection.stage {
            Stage::Syn | Stage::Request if !host.state.is_on() => {}
            Stage::Syn if host.state.has_process() => {
                connection.server_life = host.life;
                self.begin(id, Stage::SynAck, Leg::control());
            }
            Stage::SynAck => {
                let leg = Leg::frame(connection.request.len());
                self.begin(id, Stage::Request, leg);
            }
            Stage::Request if host.lives(connection.server_life) => {
                self.connections.retain(id);
                self.deliver(server, Input::Request(id));
            }
            Stage::Syn | Stage::Request => self.begin(id, Stage::Reset, Leg::control()),
            Stage::Reply => self.answer(id, Input::Reply(id)),
            Stage::Reset => self.answer(id, Input::Failed(id)),
        }
    }

    /// Reports the outcome to the client, if it is still in the life that made the request.
    fn answer(&mut self, id: ConnectionId, input: Input) {
        let connection = &mut self.connections[id];
        connection.finished = true;
        let client = connection.client;
        if self.hosts[client].lives(connection.client_life) {
            self.connections.retain(id);
            self.deliver(client, input);
        }
    }

    /// Handles the expiry of the deadline.
    pub(super) fn expire(&mut self, id: ConnectionId) {
        if !self.connections[id].finished {
            self.connections.finish(id);
            self.answer(id, Input::Failed(id));
        }
        self.connections.release(id);
    }

    /// Lets the server read a request and reply at once, or close the connection if it rejects it.
    pub(super) fn handle_request(&mut self, index: usize, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let from = self.hosts[connection.client].source();
        let now = self.hosts[index].clock.shows(self.now);
        if let Some(node) = &mut self.hosts[index].node
            && !connection.finished
        {
            let (request, reply) = (&mut connection.request, &mut connection.reply);
            self.log.delivered(self.now, from, index, request);
            if node.handle_request(now, &from, request, reply).is_ok() {
                let (len, limit) = (reply.len(), self.hosts[index].config.requests.max_frame);
                self.check(index, len <= limit, || format!("a reply of {len} bytes"));
                self.count(index, Traffic::frame(len));
                self.begin(id, Stage::Reply, Leg::frame(len));
            } else {
                self.begin(id, Stage::Reset, Leg::control());
            }
        }
        self.connections.release(id);
    }

    /// Lets the client read a reply.
    pub(super) fn handle_reply(&mut self, index: usize, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let from = connection.server.map_or(u32::MAX, |server| self.hosts[server].address);
        let host = &mut self.hosts[index];
        if let Some(node) = &mut host.node {
            self.log.delivered(self.now, from, index, &connection.reply);
            let now = host.clock.shows(self.now);
            _ = node.handle_reply(now, connection.id, &mut connection.reply);
        }
        self.connections.finish(id);
        self.connections.release(id);
    }
}
