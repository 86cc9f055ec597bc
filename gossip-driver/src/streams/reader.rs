//! The handles of a task that reads an accepted stream.

use std::io;
use std::net::SocketAddr;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;

use gossip_core::security::SealMode;

use crate::connections::streams::inbound::StreamInfo;
use crate::connections::streams::wire::Decoder;
use crate::wait::{Notifier, until_with_timer};
use crate::{Engine, Served};

impl Served {
    /// Handles the datagrams received so far on a new stream.
    ///
    /// Returns a [`Reader`] once the node accepts one of them. The adapter should then drop this `Served` to free its
    /// slot.
    ///
    /// The node will dial the address in the hello, so that address must have the connection's source IP. The check is
    /// skipped if the [peers](super::Peers) are authenticated or proxied, or if the node requires encryption.
    ///
    /// # Errors
    ///
    /// Returns an error if the adapter must close the connection.
    pub fn handle_datagrams(&self, decoder: &mut Decoder) -> io::Result<Option<Reader>> {
        let engine = &self.engine;
        let peer = self.from;
        while let Some((sender, datagram)) = decoder.next_datagram()? {
            if sender.ip() != peer.ip() && !trusts_hellos(engine) {
                return Err(other_source(sender, peer));
            }
            if !datagram.is_empty() && engine.accept_datagram(sender, datagram) {
                engine.with_outbound(|pool, now| pool.allow_dial(now, sender));
                let is_replacement = decoder.is_replacement();
                let info = StreamInfo { sender, connection: self.id, is_replacement };
                return Ok(Some(Reader::new(engine, info)));
            }
        }
        Ok(None)
    }
}

fn trusts_hellos(engine: &Engine) -> bool {
    let peers = engine.connections.lock().admission.peers;
    peers.are_authenticated
        || peers.are_proxied
        || engine.read(|node| node.seal_mode() == SealMode::Require)
}

fn other_source(advertised: SocketAddr, source: SocketAddr) -> io::Error {
    let advice = if advertised.is_ipv4() == source.is_ipv4() {
        "if there is a proxy or NAT between the nodes, configure this node as behind a proxy"
    } else {
        "without TLS or encryption, members and seeds must use the same IP family"
    };
    let reason = format!(
        "the peer advertises {advertised}, which differs from the source address of its connection; {advice}"
    );
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// An incoming stream in the pool. Dropping it frees its slot.
#[derive(Debug)]
#[must_use = "dropping it frees the place"]
pub struct Reader {
    engine: Arc<Engine>,
    number: u64,
    evicted: Notifier,
}

impl Reader {
    fn new(engine: &Arc<Engine>, info: StreamInfo) -> Self {
        let now = engine.instant();
        let evicted = Notifier::default();
        let (number, victim) = engine.streams.inbound.lock().insert(now, info, evicted.clone());
        if let Some(victim) = victim {
            victim.notify();
        }
        Self { engine: Arc::clone(engine), number, evicted }
    }

    /// Handles the datagrams received so far, and wakes the driver.
    ///
    /// Returns `true` if the adapter must write an [`ACK`](super::ACK).
    ///
    /// # Errors
    ///
    /// Returns an error if the adapter must close the connection.
    pub fn handle_datagrams(&self, decoder: &mut Decoder) -> io::Result<bool> {
        let now = self.engine.instant();
        if self.engine.streams.inbound.lock().deadline(now, self.number).is_none() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let mut is_used = false;
        let mut owes_ack = false;
        while let Some((sender, datagram)) = decoder.next_datagram()? {
            if datagram.is_empty() {
                owes_ack = true;
            } else {
                is_used |= self.engine.accept_datagram(sender, datagram);
            }
        }
        if is_used {
            self.engine.streams.inbound.lock().used(now, self.number);
        }
        self.engine.link.wake_driver();
        Ok(owes_ack)
    }

    /// Waits until the stream is idle, too old or evicted, and the adapter must close it.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
    pub async fn closed<S: Future>(&self, sleep: impl Fn(Instant) -> S) {
        let poll = || {
            let now = self.engine.instant();
            self.engine
                .streams
                .inbound
                .lock()
                .deadline(now, self.number)
                .map_or(Break(()), Continue)
        };
        until_with_timer(&self.evicted, sleep, poll).await;
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.engine.streams.inbound.lock().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::paused;

    #[test]
    fn replaced_stream_delivers_nothing_after_a_moment() {
        let node = paused::builder().start().prepare().wait().unwrap();
        let engine = node.guard.engine();
        let sender = "10.0.0.1:1".parse().unwrap();
        let hello = b"\xff\x01\x06\x0a\0\0\x01\0\x01";
        let streams = [(1, &b"\0\x01a\0\0"[..]), (2, b"\0\0\0\x01b")].map(|(connection, rest)| {
            let bytes = [hello, rest].concat();
            let mut decoder = Decoder::default();
            decoder.space()[..bytes.len()].copy_from_slice(&bytes);
            decoder.advance(bytes.len());
            decoder.next_datagram().unwrap();
            let info = StreamInfo { sender, connection, is_replacement: decoder.is_replacement() };
            (Reader::new(engine, info), decoder)
        });
        engine.link.clock.advance(Duration::from_secs(1));
        let is_open =
            streams.map(|(reader, mut decoder)| reader.handle_datagrams(&mut decoder).is_ok());
        assert_eq!(is_open, [false, true]);
    }
}
