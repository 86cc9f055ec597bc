//! The part of the engine for streams.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use gossip_core::Address;

use super::outbound::Outbound;
use super::socket::limit_delay;
use super::writer::Writer;
use crate::Engine;
use crate::events::warning_filter::Side;
use crate::seeds::engine::SeedProbe;
use crate::sockets::dial;
use crate::sockets::route::prefers_advertised;
use crate::wait::notifier::Notifier;

/// Bytes in a batch: any one datagram, and so few that the writers have their turn long before a queue is full.
const BATCH_BYTES: usize = 64 << 10;

/// Moves a node's outgoing datagrams into the queues of its streams, without ever waiting for a stream.
#[derive(Debug)]
pub struct Streams {
    engine: Arc<Engine>,
    datagram: Vec<u8>,
}

impl Streams {
    /// Creates the sender. From now on, the adapter must perform the node's [seed probes](Self::poll_seed_probe).
    #[must_use]
    pub fn new(engine: &Arc<Engine>) -> Self {
        engine.shared.lock().seed_probes.delegate();
        Self { engine: Arc::clone(engine), datagram: vec![0; engine.config.datagram_budget] }
    }

    /// Queues up to one [batch](Engine::BATCH) of datagrams, and calls `spawn` for each address that has no writer.
    ///
    /// Returns `true` if there may be more, in which case the driver must call it again without waiting.
    pub fn send(&mut self, mut spawn: impl FnMut(Writer)) -> bool {
        let (engine, mut bytes) = (&self.engine, 0);
        for _ in 0..Engine::BATCH {
            if bytes + self.datagram.len() > BATCH_BYTES {
                break;
            }
            let Some(transmit) = engine.poll_transmit(&mut self.datagram) else { return false };
            let (from, to, len) =
                (engine.advertised(), transmit.to.canonical(), transmit.bytes.len());
            let datagram = &mut self.datagram[..len];
            bytes += len;
            if to == from {
                // A node may be its own seed, and a NAT or a proxy need not lead back to it.
                engine.handle_datagram(from, datagram);
                continue;
            }
            let new = engine.with_outbound(|pool, now| pool.push(now, (from, to), datagram));
            if let Some((id, changed)) = new {
                spawn(Writer { engine: Arc::clone(engine), id, changed });
            }
        }
        true
    }

    /// Returns the next probe of an unresponsive seed, which the adapter sends like a request.
    #[must_use]
    pub fn poll_seed_probe(&self) -> Option<SeedProbe> {
        self.engine.poll_seed_probe()
    }

    /// Tells each writer to finish once its queue is empty. Call this after the node has stopped.
    pub fn close(self) {
        self.engine.with_outbound(|pool, _| pool.close());
    }
}

impl Engine {
    /// Returns an unconnected, non-blocking TCP socket that is tuned for a datagram stream to `to`.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be created or configured.
    pub fn stream_socket(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let socket = dial::open(&[self.advertised().ip(), self.local_addr().ip()], to)?;
        limit_delay(&socket);
        Ok(socket.into())
    }

    /// Returns an unconnected, non-blocking TCP socket with `TCP_NODELAY`, for requests to `to`.
    ///
    /// Peers recognise a member by its source address, so the socket is bound to the advertised address if the host has
    /// it. On UDP, it has the same source as [datagrams](crate::Datagrams#source-addresses).
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be created or configured.
    pub fn request_socket(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let advertised = self.advertised().ip();
        let bound = self.local_addr().ip();
        let sends_udp = self.shared.lock().local_address.sends_udp;
        let sources: &[_] = if !sends_udp {
            &[advertised, bound]
        } else if !bound.is_unspecified() {
            &[bound]
        } else if prefers_advertised(advertised, to) {
            &[advertised]
        } else {
            &[]
        };
        Ok(dial::open(sources, to)?.into())
    }

    /// Logs an error on an incoming connection.
    ///
    /// An [`InvalidData`](ErrorKind::InvalidData) error also emits a [`Warning`](crate::Warning), because it indicates
    /// a bad certificate or hello, which retrying will not fix.
    pub fn connection_failed(&self, peer: SocketAddr, error: &io::Error) {
        self.stream_failed(Side::Accepted, peer, error);
    }

    pub(super) fn stream_failed(&self, side: Side, peer: SocketAddr, error: &io::Error) {
        self.socket_error("stream", &format_args!("{peer}: {error}"));
        if error.kind() == ErrorKind::InvalidData {
            self.warn_of_connection(side, peer, error.to_string());
        }
    }

    pub(crate) fn warn_of_connection(&self, side: Side, peer: SocketAddr, reason: String) {
        self.shared.update(|state, now| {
            let warning =
                state.warning_filter.on_connection_refused(now, side, peer.canonical(), reason);
            state.warnings.extend(warning);
        });
    }

    pub(crate) fn advertised(&self) -> SocketAddr {
        self.read(|node| *node.local().address())
    }

    /// Changes the pool of outgoing streams. Once that is unlocked, wakes their writers.
    pub(super) fn with_outbound<R>(&self, f: impl FnOnce(&mut Outbound, Instant) -> R) -> R {
        let now = self.instant();
        let mut pool = self.streams.outbound();
        let (result, due) = (f(&mut pool, now), pool.take_due());
        drop(pool);
        due.iter().for_each(Notifier::notify);
        result
    }
}
