//! The part of the driver loop that feeds the outgoing streams.

use std::sync::Arc;

use gossip_core::Address;

use super::seed_probe::SeedProbe;
use super::writer::Writer;
use crate::{Driven, Engine};

/// Maximum bytes per batch. Any datagram fits, and the writers get to run long before a queue fills.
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
        let engine = &self.engine;
        let mut bytes = 0;
        for _ in 0..Engine::BATCH {
            if bytes + self.datagram.len() > BATCH_BYTES {
                break;
            }
            let Some(transmit) = engine.poll_transmit(&mut self.datagram) else { return false };
            let from = engine.advertised();
            let to = transmit.to.canonical();
            let len = transmit.bytes.len();
            let datagram = &mut self.datagram[..len];
            bytes += len;
            if to == from {
                // A node may be its own seed, and a NAT or a proxy need not lead back to it.
                engine.handle_datagram(from, datagram);
                continue;
            }
            let new = engine.with_outbound(|pool, now| pool.push(now, from, to, datagram));
            if let Some((id, changed)) = new {
                spawn(Writer { engine: Arc::clone(engine), id, changed });
            }
        }
        true
    }

    /// Returns the next probe of a seed, which the adapter sends like a request.
    #[must_use]
    pub fn poll_seed_probe(&self) -> Option<SeedProbe> {
        let (to, request) = self.engine.shared.lock().seed_probes.take_delegated()?;
        let timeout = self.engine.seed_probe_timeout();
        Some(SeedProbe { to, request, timeout, engine: Arc::clone(&self.engine) })
    }

    /// Tells each writer to finish once its queue is empty. Call this after the node has stopped.
    pub fn close(self) {
        self.engine.with_outbound(|pool, _| pool.close());
    }
}
