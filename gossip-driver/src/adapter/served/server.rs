//! Serves the requests on an incoming connection.

use std::io;
use std::time::Instant;

use futures_lite::future::{or, yield_now};

use super::Served;
use crate::adapter::connection::{Buffered, Connection};
use crate::connections::frame::{Incoming, Trailer};
use crate::connections::member_addresses::is_possibly_live;
use crate::connections::members::Sender;
use crate::wait::until;

/// Bytes at the start of a frame that name its cluster, sender, encryption key and receiver.
const HEADER_LEN: usize = 17;

/// Number of requests after which a connection yields, in case it always has input.
const REQUESTS_PER_TURN: u64 = 16;

impl Served {
    /// Serves requests until the connection closes, with keep-alive and backpressure for members.
    ///
    /// `start` holds any bytes that the adapter has already read. `sleep` is the runtime's function for sleeping until
    /// an instant.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails during a request.
    pub async fn serve<S: Future>(
        self,
        connection: impl Connection,
        start: &[u8],
        sleep: impl Fn(Instant) -> S,
    ) -> io::Result<()> {
        let server =
            Server { served: &self, io: Buffered::new(connection, start), is_member: false };
        let closed = async {
            self.closed(sleep).await;
            Ok(())
        };
        // `or` polls the server first, so bytes that have arrived win over the deadline.
        or(server.run(), closed).await
    }

    /// Handles a request and frees its memory. Returns the reply if there is one.
    fn handle_request(&self, mut frame: Vec<u8>) -> Option<Vec<u8>> {
        let reply = self.engine.handle_request(self.from, &mut frame);
        drop(frame);
        self.engine.connections.lock().admission.request_complete(self.id);
        reply
    }

    /// Makes this a member's connection if `header` names one that has room. Returns whether it did.
    fn identify(&self, header: &[u8]) -> bool {
        let engine = &self.engine;
        let member = engine.read(|node| {
            node.frame_sender(header).filter(|it| is_possibly_live(it)).map(|it| it.id())
        });
        let Some(member) = member else { return false };
        let ip = self.from.ip();
        let is_listed = engine.is_member_address(ip);
        engine.with_connections(|connections, now| {
            connections.promote(now, self.id, Sender { member, ip }, is_listed)
        })
    }

    /// Waits until there is memory for a member's request.
    async fn reserve(&self, len: usize) {
        let engine = &self.engine;
        engine.with_connections(|connections, now| {
            connections.members.begin_request(now, self.id, len);
        });
        let has_memory = || engine.connections.lock().members.has_memory(self.id).then_some(());
        until(&self.signal.changed, has_memory).await;
    }
}

struct Server<'s, C> {
    served: &'s Served,
    io: Buffered<C>,
    /// Whether the connection has left admission. Only then can it be kept alive.
    is_member: bool,
}

impl<C: Connection> Server<'_, C> {
    async fn run(mut self) -> io::Result<()> {
        for count in 1_u64.. {
            if count % REQUESTS_PER_TURN == 0 {
                yield_now().await;
            }
            // A client may close a connection that it no longer needs, or reset one whose trailer it ignores.
            if !self.io.has_input().await {
                return Ok(());
            }
            let request = self.read_request().await?;
            let Some(reply) = self.served.handle_request(request) else { break };
            if !self.write_reply(reply).await? {
                break;
            }
        }
        self.io.shutdown().await
    }

    async fn read_request(&mut self) -> io::Result<Vec<u8>> {
        let served = self.served;
        let mut incoming = Incoming::new(served.engine.config.requests.frame_limit());
        let mut has_header = false;
        loop {
            let read = self.io.read_part(&mut incoming).await?;
            if !has_header && incoming.frame().len() >= HEADER_LEN {
                has_header = true;
                self.is_member = self.is_member || served.identify(incoming.frame());
                if self.is_member {
                    served.reserve(incoming.length()).await;
                    incoming.allocate();
                }
            }
            if !self.is_member {
                served.received(read, incoming.frame())?;
            }
            if let Some(frame) = incoming.take() {
                return Ok(frame);
            }
        }
    }

    /// Writes a reply. Returns whether the connection stays open.
    async fn write_reply(&mut self, reply: Vec<u8>) -> io::Result<bool> {
        let Served { engine, id, .. } = self.served;
        let len = reply.len();
        // An empty reply rejects the request.
        if !self.is_member || len == 0 {
            self.io.write(reply, None, || ()).await?;
            return Ok(false);
        }
        let trailer = engine.with_connections(|it, now| it.members.begin_reply(now, *id, len));
        let trailer = trailer.filter(|_| self.io.connection.is_reusable());
        self.io.write(reply, trailer, || ()).await?;
        engine.with_connections(|it, now| it.members.end_reply(now, *id));
        Ok(trailer == Some(Trailer::KeepAlive))
    }
}
