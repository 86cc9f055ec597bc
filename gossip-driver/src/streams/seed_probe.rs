//! Probes of unresponsive seeds over a transport.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::Engine;
use crate::adapter::connection::{Buffered, Connection};
use crate::warnings::filter::Side;

/// A request that shows why a seed is unresponsive, or that joins through a load balancer.
#[derive(Debug)]
#[must_use = "only a few probes run at a time, so each must be finished"]
pub struct SeedProbe {
    /// The seed's address.
    pub to: SocketAddr,
    /// The timeout for the request and its reply.
    pub timeout: Duration,
    pub(super) request: Vec<u8>,
    pub(super) engine: Arc<Engine>,
}

impl SeedProbe {
    /// Sends the probe's frame on a new connection, and returns the reply for [`finish`](Self::finish).
    ///
    /// # Errors
    ///
    /// Returns an error if the connection fails or the reply is too long.
    pub async fn exchange(&self, connection: impl Connection) -> io::Result<Vec<u8>> {
        let max = self.engine.config.requests.frame_limit();
        let mut io = Buffered::new(connection, &[]);
        io.write(self.request.clone(), None, || ()).await?;
        io.read(max).await
    }

    /// Handles the reply or failure. If the node still has no peer, it emits a warning with the diagnosis.
    pub fn finish(self, reply: io::Result<Vec<u8>>) {
        let Self { to: seed, request, engine, .. } = self;
        // The warnings are about datagram streams, which a node with simulated UDP does not have.
        let should_warn = engine.shared.view(|state| {
            let is_silent = !state.seed_probes.is_balancer(&seed);
            is_silent && !state.local_address.sends_udp && state.node.live_peer_count() == 0
        });
        match &reply {
            Ok(reply)
                if should_warn && !reply.is_empty() && engine.streams.stats().incoming == 0 =>
            {
                let advertised = engine.advertised();
                engine.shared.update(|state, _| {
                    state.warnings.extend(state.warning_filter.on_not_dialed(seed, advertised));
                });
            }
            Err(error) if should_warn => {
                if let Some(reason) = refusal(error) {
                    engine.warn_of_connection(Side::Dialed, seed, reason);
                }
            }
            _ => {}
        }
        engine.finish_seed_probe(seed, &request, reply.ok());
    }
}

/// Returns why a seed has refused a probe, or `None` if it is just absent.
fn refusal(error: &io::Error) -> Option<String> {
    use ErrorKind::*;

    match error.kind() {
        ConnectionRefused | TimedOut | HostUnreachable | NetworkUnreachable => None,
        UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe => Some(
            "the seed closed it without responding: compare the transports, certificates and \
             `udp` modes of both nodes, and see the seed's log"
                .to_owned(),
        ),
        _ => Some(error.to_string()),
    }
}
