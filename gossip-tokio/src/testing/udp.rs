//! The UDP socket of a node on an in-memory network.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_core::Address;
use gossip_driver::adapter::{Driven, Engine, Link};
use tokio::sync::mpsc;

use super::links::Route;
use super::packets::{Datagram, Payload};
use super::switch::Switch;
use crate::driver::Socket;

/// The number of datagrams in the receive buffer: about as many full ones as a real node's socket holds.
const RECEIVE_BUFFER: usize = 256;

pub(super) struct UdpSocket {
    switch: Arc<Switch>,
    engine: Arc<Engine>,
    local: SocketAddr,
    received: mpsc::Receiver<Datagram>,
    /// The datagram that made the socket readable.
    first: Option<Datagram>,
    buffer: Vec<u8>,
}

impl UdpSocket {
    pub(super) fn bind(switch: &Arc<Switch>, local: SocketAddr, engine: &Arc<Engine>) -> Self {
        let (socket, received) = mpsc::channel(RECEIVE_BUFFER);
        switch.lock().packets.sockets.insert(local, socket);
        Self {
            switch: Arc::clone(switch),
            engine: Arc::clone(engine),
            local,
            received,
            first: None,
            buffer: vec![0; engine.datagram_budget()],
        }
    }
}

impl Socket for UdpSocket {
    fn send(&mut self) -> bool {
        for _ in 0..Engine::BATCH {
            let Some((len, to)) = self.engine.poll_datagram(&mut self.buffer) else { return false };
            let route = Route { from: self.local, to: to.canonical() };
            self.switch.send(route, Payload::Datagram(self.buffer[..len].to_vec()));
        }
        true
    }

    async fn readable(&mut self) {
        match self.received.recv().await {
            Some(datagram) => self.first = Some(datagram),
            // The host has lost power, and another node has its address.
            None => pending().await,
        }
    }

    fn receive(&mut self) -> bool {
        for _ in 0..Engine::BATCH {
            let next = self.first.take().or_else(|| self.received.try_recv().ok());
            let Some((from, mut bytes)) = next else { return false };
            self.engine.handle_datagram(from, &mut bytes);
        }
        true
    }

    async fn catch_up(&mut self, _: &Link) {
        // The timer of the packets may fire after the node's, in the same millisecond.
        drop(self.switch.advance());
        self.receive();
    }
}
