//! Listening and dialing in memory.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::connection::relay;
use super::links::{Link, Links};
use crate::{ConnectObserver, Transport};

/// The size of each send and receive buffer, in bytes.
const BUFFER: usize = 32 << 10;

type Accepted = (DuplexStream, SocketAddr);

/// Connects the endpoints of one network.
#[derive(Debug, Default)]
pub(super) struct Switch {
    pub(super) links: Arc<Links>,
    listeners: Mutex<BTreeMap<SocketAddr, UnboundedSender<Accepted>>>,
    connections: Mutex<JoinSet<()>>,
}

impl Switch {
    /// Occupies an address until the endpoint is dropped.
    pub(super) fn listen(self: &Arc<Self>, local: SocketAddr) -> io::Result<Endpoint> {
        let mut listeners = self.listeners();
        if listeners.get(&local).is_some_and(|listener| !listener.is_closed()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let (listener, backlog) = unbounded_channel();
        listeners.insert(local, listener);
        Ok(Endpoint { switch: Arc::clone(self), local, backlog: backlog.into() })
    }

    /// Returns the tasks of the open connections.
    pub(super) fn connections(&self) -> MutexGuard<'_, JoinSet<()>> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        while connections.try_join_next().is_some() {}
        connections
    }

    async fn connect(&self, from: SocketAddr, to: SocketAddr) -> io::Result<DuplexStream> {
        let link = Link::new(from, to);
        // The handshake takes one RTT.
        sleep(2 * self.links.latency()).await;
        self.links.up(link).await;
        let listener = self.listeners().get(&to).cloned().ok_or(ErrorKind::ConnectionRefused)?;
        let (dialed, near) = duplex(BUFFER);
        let (far, accepted) = duplex(BUFFER);
        listener.send((accepted, from)).or(Err(ErrorKind::ConnectionRefused))?;
        self.connections().spawn(relay(Arc::clone(&self.links), link, near, far));
        Ok(dialed)
    }

    fn listeners(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, UnboundedSender<Accepted>>> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The transport of one node.
#[derive(Debug)]
pub struct Endpoint {
    switch: Arc<Switch>,
    local: SocketAddr,
    backlog: tokio::sync::Mutex<UnboundedReceiver<Accepted>>,
}

impl Transport for Endpoint {
    type Stream = DuplexStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
        self.switch.connect(self.local, to).await
    }

    async fn connect_observed(
        &self,
        to: SocketAddr,
        observer: ConnectObserver,
    ) -> io::Result<DuplexStream> {
        let result = self.connect(to).await;
        observer.report(&result);
        result
    }

    async fn accept(&self) -> io::Result<Accepted> {
        self.backlog.lock().await.recv().await.ok_or(ErrorKind::NotConnected.into())
    }
}
