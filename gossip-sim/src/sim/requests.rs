//! Requests: connections between hosts in virtual time.

use gossip_core::Request;
use gossip_core::events::ConnectionOutcome;

use super::{Entry, Sim};
use crate::host::Input;
use crate::network::connection::{ConnectionId, Progress, Stage, Transfer};
use crate::network::traffic::Traffic;

impl Sim {
    /// Opens or reuses a connection for the request in `self.frame`.
    pub(super) fn connect(&mut self, client: usize, request: &Request<u32>) {
        let server = self.resolve(request.to);
        let generation = self.hosts[client].generation;
        let id = self.connections.open(
            request.id,
            (client, generation),
            server,
            self.hosts[client].clock.time_of(request.deadline).max(self.now),
            &mut self.frame,
        );
        self.connections.retain(id);
        let deadline = self.connections[id].deadline.as_micros();
        self.timeline.push(deadline, Entry::Deadline(id));
        self.connections.retain(id);
        let info = self.hosts[client].node.as_ref().and_then(|node| node.request_info(request.id));
        if info.is_some_and(|info| !info.is_probe) {
            self.connections[id].is_kept = true;
            self.reuse_idle(id);
        }
        self.advance_connection(id);
    }

    /// Skips the handshake if the client has an idle connection to the server's current process.
    fn reuse_idle(&mut self, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let Some(server) = connection.server else { return };
        let generation = self.hosts[server].generation;
        if self.hosts[server].state.has_process()
            && !self.links.rejects(connection.client, server)
            && self.hosts[connection.client].idle.take(self.now, server, generation)
        {
            connection.server_generation = generation;
            connection.stage = Stage::Request;
            connection.transfer = Transfer::frame(connection.request.len());
        }
    }

    /// Continues a connection, and drops one reference to it.
    pub(super) fn advance_connection(&mut self, id: ConnectionId) {
        let connection = &self.connections[id];
        if !connection.finished {
            if connection.arriving {
                self.complete_stage(id);
            } else {
                self.send_segments(id);
            }
        }
        self.connections.release(id);
    }

    fn begin_stage(&mut self, id: ConnectionId, stage: Stage, transfer: Transfer) {
        let connection = &mut self.connections[id];
        connection.stage = stage;
        connection.transfer = transfer;
        connection.arriving = false;
        self.send_segments(id);
    }

    /// Sends the next window. Without a sender or a receiver, the connection idles until its
    /// deadline.
    fn send_segments(&mut self, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let Some(server) = connection.server else { return };
        let client = connection.client;
        let from_client = connection.stage.is_from_client();
        let (from, to) = if from_client { (client, server) } else { (server, client) };
        if connection.stage == Stage::Syn && self.links.rejects(client, server) {
            connection.stage = Stage::Refusal;
            connection.arriving = true;
            self.connections.retain(id);
            return self.timeline.push(self.now.as_micros() + 1, Entry::Segments(id));
        }
        let is_on = |host: usize| self.hosts[host].state.is_on();
        if !self.hosts[client].is_running_generation(connection.client_generation) || !is_on(from) {
            return;
        }
        let now = self.now.as_micros();
        let sent = connection.transfer.send(&mut self.links, now, (from, to), is_on(to));
        let (Progress::Partial(pause) | Progress::Complete(pause)) = sent;
        connection.arriving = matches!(sent, Progress::Complete(_));
        let at = now.saturating_add(pause);
        if at < connection.deadline.as_micros() {
            self.connections.retain(id);
            self.timeline.push(at, Entry::Segments(id));
        }
    }

    /// Handles the arrival of the last segment.
    fn complete_stage(&mut self, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let Some(server) = connection.server else { return };
        let host = &self.hosts[server];
        match connection.stage {
            Stage::Syn | Stage::Request if !host.state.is_on() => {}
            Stage::Syn if host.state.has_process() => {
                connection.server_generation = host.generation;
                self.begin_stage(id, Stage::SynAck, Transfer::control());
            }
            Stage::SynAck => {
                let transfer = Transfer::frame(connection.request.len());
                self.begin_stage(id, Stage::Request, transfer);
                self.report_outcome(id, ConnectionOutcome::Accepted);
            }
            Stage::Request if host.is_running_generation(connection.server_generation) => {
                self.connections.retain(id);
                self.deliver(server, Input::Request(id));
            }
            Stage::Syn => self.begin_stage(id, Stage::Refusal, Transfer::control()),
            Stage::Request => self.begin_stage(id, Stage::Reset, Transfer::control()),
            Stage::Reply => self.finish_request(id, Input::Reply(id)),
            Stage::Refusal => {
                self.report_outcome(id, ConnectionOutcome::Refused);
                self.finish_request(id, Input::Failed(id));
            }
            Stage::Reset => self.finish_request(id, Input::Failed(id)),
        }
    }

    /// Reports the end of the handshake to the client.
    fn report_outcome(&mut self, id: ConnectionId, outcome: ConnectionOutcome) {
        let connection = &self.connections[id];
        if self.hosts[connection.client].is_running_generation(connection.client_generation) {
            self.deliver(connection.client, Input::Connected(connection.id, outcome));
        }
    }

    /// Reports the outcome to the client, if it is still in the generation that made the request.
    fn finish_request(&mut self, id: ConnectionId, input: Input) {
        let connection = &mut self.connections[id];
        connection.finished = true;
        let client = connection.client;
        if self.hosts[client].is_running_generation(connection.client_generation) {
            self.connections.retain(id);
            self.deliver(client, input);
        }
    }

    /// Handles the expiry of the deadline.
    pub(super) fn handle_request_timeout(&mut self, id: ConnectionId) {
        if !self.connections[id].finished {
            self.connections.finish(id);
            self.finish_request(id, Input::Failed(id));
        }
        self.connections.release(id);
    }

    /// Passes a request to the server, which replies immediately, or resets the connection if it rejects the request.
    pub(super) fn handle_request(&mut self, index: usize, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let from = self.hosts[connection.client].source();
        let now = self.hosts[index].clock.read(self.now);
        if let Some(node) = &mut self.hosts[index].node
            && !connection.finished
        {
            let request = &mut connection.request;
            let reply = &mut connection.reply;
            self.log.record_delivery(self.now, from, index, request);
            connection.is_kept &= node.frame_sender(request).is_some();
            if node.handle_request(now, &from, request, reply).is_ok() {
                let len = reply.len();
                let limit = self.hosts[index].config.requests.max_frame;
                self.check(index, len <= limit, || format!("reply too large: {len} bytes"));
                self.count_traffic(index, Traffic::frame(len));
                self.begin_stage(id, Stage::Reply, Transfer::frame(len));
            } else {
                self.begin_stage(id, Stage::Reset, Transfer::control());
            }
        }
        self.connections.release(id);
    }

    /// Passes a reply to the client.
    pub(super) fn handle_reply(&mut self, index: usize, id: ConnectionId) {
        let connection = &mut self.connections[id];
        let from = connection.server.map_or(u32::MAX, |server| self.hosts[server].address);
        let host = &mut self.hosts[index];
        if let Some(node) = &mut host.node {
            self.log.record_delivery(self.now, from, index, &connection.reply);
            if connection.is_kept
                && let Some(server) = connection.server
            {
                host.idle.push(self.now, server, connection.server_generation);
            }
            let now = host.clock.read(self.now);
            _ = node.handle_reply(now, connection.id, &mut connection.reply);
        }
        self.connections.finish(id);
        self.connections.release(id);
    }
}
