//! Requests over TCP: one connection per request, one frame there and one back.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use gossip_core::Request;
use gossip_driver::adapter::{Closed, Engine, Served};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Registry, Token};

use crate::readiness::Readiness;
use crate::stream::Stream;

/// The purpose of a connection.
enum Role {
    /// A request of this node.
    Client(Outbound),
    /// A request of the peer.
    Server(Served),
}

struct Outbound {
    request: Request<SocketAddr>,
    deadline: Instant,
    is_connected: bool,
}

impl Role {
    /// Returns when the connection ends unless it progresses.
    fn deadline(&self) -> Result<Instant, Closed> {
        match self {
            Self::Client(outbound) => Ok(outbound.deadline),
            Self::Server(served) => served.deadline(),
        }
    }
}

/// The connections of a node.
pub(crate) struct Streams {
    engine: Arc<Engine>,
    registry: Registry,
    listener: Option<TcpListener>,
    pub(crate) acceptable: Readiness,
    /// The connections by token. No token is used twice.
    connections: BTreeMap<usize, (Role, Stream)>,
    next: usize,
}

impl Streams {
    pub(crate) fn new(
        listener: Option<TcpListener>,
        registry: Registry,
        engine: Arc<Engine>,
    ) -> Self {
        let acceptable = Readiness::default();
        let connections = BTreeMap::new();
        Self { engine, registry, listener, acceptable, connections, next: 0 }
    }

    /// Returns the earliest deadline of all connections.
    pub(crate) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let waiting = self.engine.waiting_until();
        let accept = self.acceptable.since(now).map(|since| since.max(waiting.unwrap_or(since)));
        let deadlines = self.connections.values().map(|(role, _)| role.deadline().unwrap_or(now));
        deadlines.chain(accept).min()
    }

    /// Makes all queued requests.
    pub(crate) fn make_requests(&mut self) {
        let mut frame = Vec::new();
        while let Some(request) = self.engine.poll_request(&mut frame) {
            self.request(request, std::mem::take(&mut frame));
        }
    }

    fn request(&mut self, request: Request<SocketAddr>, frame: Vec<u8>) {
        let deadline = Instant::now() + self.engine.time_left(request.deadline);
        let connecting = TcpStream::connect(request.to);
        // Some systems refuse a loopback connection immediately.
        if connecting.is_err() {
            self.engine.handle_connection(&request, &connecting);
        }
        match connecting {
            Ok(socket) => {
                let outbound = Outbound { request, deadline, is_connected: false };
                self.add(socket, Role::Client(outbound), Some(frame));
            }
            Err(error) => self.engine.handle_request_failed(&request, &error),
        }
    }

    /// Continues the connections that are ready, and ends those that have timed out.
    pub(crate) fn advance_ready(&mut self, events: &Events) {
        for event in events {
            self.advance(event.token().0);
        }
        self.accept();
        let now = Instant::now();
        let late = |(&token, (role, _)): (_, &(Role, _))| match role.deadline() {
            Ok(deadline) if deadline > now => None,
            Ok(_) => Some((token, Err(io::ErrorKind::TimedOut.into()))),
            // The engine logs the reason.
            Err(_) => Some((token, Ok(()))),
        };
        let late: Vec<_> = self.connections.iter().filter_map(late).collect();
        for (token, result) in late {
            self.end(token, result);
        }
    }

    /// Accepts up to a batch of connections. If too many are served, they wait in the backlog for a
    /// while.
    fn accept(&mut self) {
        for _ in 0..Engine::BATCH {
            if self.engine.waiting_until().is_some() {
                return;
            }
            let Some(listener) = &self.listener else { return };
            let attempt = self.acceptable.attempt(&self.engine, "accept", || listener.accept());
            let Some((socket, from)) = attempt else { return };
            if let Some(served) = self.engine.admit(from) {
                self.add(socket, Role::Server(served), None);
            }
        }
    }

    fn add(&mut self, mut socket: TcpStream, role: Role, outgoing: Option<Vec<u8>>) {
        let token = self.next;
        self.next += 1;
        let interest = Interest::READABLE | Interest::WRITABLE;
        let registered = self.registry.register(&mut socket, Token(token), interest);
        let mut stream = Stream::new(socket, self.engine.config().requests.frame_limit());
        if let Some(frame) = outgoing {
            stream.send(frame);
        }
        self.connections.insert(token, (role, stream));
        if let Err(error) = registered {
            self.end(token, Err(error));
        }
    }

    fn advance(&mut self, token: usize) {
        let Some((role, stream)) = self.connections.get_mut(&token) else { return };
        let done = match role {
            Role::Client(outbound) => advance_outbound(&self.engine, outbound, stream),
            Role::Server(served) => advance_inbound(served, stream),
        };
        match done {
            Ok(false) => {}
            Ok(true) => self.end(token, Ok(())),
            Err(error) => self.end(token, Err(error)),
        }
    }

    fn end(&mut self, token: usize, result: io::Result<()>) {
        let Some((role, mut stream)) = self.connections.remove(&token) else { return };
        stream.deregister(&self.registry);
        match (role, result) {
            (Role::Client(Outbound { request, .. }), Err(error)) => {
                self.engine.handle_request_failed(&request, &error);
            }
            (Role::Server(_), Err(error)) => self.engine.socket_error("serve", &error),
            (_, Ok(())) => {}
        }
    }
}

/// Continues a request of this node. Returns whether it is done.
fn advance_outbound(
    engine: &Engine,
    outbound: &mut Outbound,
    stream: &mut Stream,
) -> io::Result<bool> {
    let request = &outbound.request;
    if !outbound.is_connected {
        let Some(result) = stream.connect_result() else { return Ok(false) };
        engine.handle_connection(request, &result);
        result?;
        outbound.is_connected = true;
    }
    let has_left = stream.write(|_| Ok(()))?;
    let reply = if has_left { stream.read(|_, _| Ok(()))? } else { None };
    Ok(reply.map(|mut frame| engine.handle_reply(request, &mut frame)).is_some())
}

/// Continues a request of the peer. Returns whether it is done.
fn advance_inbound(served: &Served, stream: &mut Stream) -> io::Result<bool> {
    if !stream.is_sending() {
        let read = stream.read(|bytes, frame| served.received(bytes, frame))?;
        let Some(frame) = read else { return Ok(false) };
        let Some(reply) = served.handle_request(frame) else { return Ok(true) };
        stream.send(reply);
    }
    stream.write(|bytes| served.sent(bytes))
}
