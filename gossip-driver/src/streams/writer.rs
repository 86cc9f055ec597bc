//! The handle of a task that dials one address and writes to it.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::Engine;
use crate::connections::streams::outbound::{Action, StreamId};
use crate::connections::streams::wire::ACK;
use crate::wait::{Notifier, until, until_with_timer};
use crate::warnings::filter::Side;

/// The outgoing stream to one address, driven by a task that reconnects as needed.
///
/// While [`dial`](Self::dial) returns `true`, the task connects, writes each [`next_chunk`](Self::next_chunk), and
/// calls [`disconnected`](Self::disconnected). It stops immediately when [`removed`](Self::removed) resolves. In these
/// methods, `sleep` is the runtime's function for sleeping until an instant.
#[derive(Debug)]
#[must_use = "its datagrams are lost unless a task writes them"]
pub struct Writer {
    pub(super) engine: Arc<Engine>,
    pub(super) id: StreamId,
    pub(super) changed: Notifier,
}

impl Writer {
    /// Returns the address to dial.
    #[must_use]
    pub fn to(&self) -> SocketAddr {
        self.id.to
    }

    /// Waits until it is time to dial. Returns `false` if there is nothing left to write.
    pub async fn dial<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> bool {
        let poll = || self.engine.with_outbound(|pool, now| pool.poll_dial(now, self.id));
        until_with_timer(&self.changed, sleep, poll).await
    }

    /// Waits for bytes to write, and replaces the contents of `chunk` with them.
    ///
    /// Returns `false` if the task must close the connection instead.
    ///
    /// # Errors
    ///
    /// Returns an error if a keepalive is not [acknowledged](Self::acknowledged) in time. A proxy or buffer may accept
    /// writes long after the path has failed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. No datagrams are taken from the queue unless it completes.
    pub async fn next_chunk<S: Future>(
        &self,
        chunk: &mut Vec<u8>,
        sleep: impl Fn(Instant) -> S,
    ) -> io::Result<bool> {
        let poll = || self.engine.with_outbound(|pool, now| pool.poll_write(now, self.id, chunk));
        match until_with_timer(&self.changed, sleep, poll).await {
            Action::Write => Ok(true),
            Action::Close => Ok(false),
            Action::Abort => {
                Err(io::Error::new(ErrorKind::TimedOut, "the peer did not acknowledge a keepalive"))
            }
        }
    }

    /// Handles a byte received from the peer.
    ///
    /// # Errors
    ///
    /// Returns an error if the byte is not [`ACK`].
    pub fn acknowledged(&self, byte: u8) -> io::Result<()> {
        if byte != ACK {
            return Err(io::Error::new(ErrorKind::InvalidData, "the peer speaks another protocol"));
        }
        self.engine.with_outbound(|pool, now| pool.acknowledged(now, self.id));
        Ok(())
    }

    /// Records that a connection has closed or a dial has failed.
    ///
    /// This does not make the member suspect, because proxies close connections at will.
    pub fn disconnected(&self, result: &io::Result<()>) {
        let error = result.as_ref().err().map(io::Error::kind);
        self.engine.with_outbound(|pool, now| pool.disconnected(now, self.id, error));
        if let Err(error) = result {
            self.engine.stream_failed(Side::Dialed, self.to(), error);
        }
    }

    /// Waits until the stream is removed from the pool, for example by eviction.
    pub async fn removed(&self) {
        let is_removed = || !self.engine.streams.outbound.lock().contains(self.id);
        until(&self.changed, || is_removed().then_some(())).await;
    }
}
