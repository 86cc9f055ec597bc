//! Listening and dialing in memory.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

use super::connection::{handshake, relay};
use super::links::Route;
use super::lock;
use super::switch::Switch;
use crate::{ConnectObserver, Transport};

/// The size of each send and receive buffer, in bytes.
const BUFFER: usize = 32 << 10;

type Accepted = (DuplexStream, SocketAddr);

#[derive(Debug)]
struct Listener {
    backlog: UnboundedSender<Accepted>,
    /// A node without requests occupies its address, but takes no connections.
    is_refusing: bool,
}

/// The listeners of one network, and the connections between them.
#[derive(Debug, Default)]
pub(super) struct Endpoints {
    listeners: Mutex<BTreeMap<SocketAddr, Listener>>,
    connections: Mutex<JoinSet<()>>,
}

impl Endpoints {
    /// Occupies an address until the endpoint is dropped.
    pub(super) fn listen(
        self: &Arc<Self>,
        switch: &Arc<Switch>,
        local: SocketAddr,
    ) -> io::Result<Endpoint> {
        let mut listeners = lock(&self.listeners);
        if listeners.get(&local).is_some_and(|listener| !listener.backlog.is_closed()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let (backlog, accepted) = unbounded_channel();
        listeners.insert(local, Listener { backlog, is_refusing: false });
        Ok(Endpoint {
            all: Arc::clone(self),
            switch: Arc::clone(switch),
            local,
            backlog: accepted.into(),
        })
    }

    /// Frees an address before its endpoint is dropped.
    pub(super) fn release(&self, address: SocketAddr) {
        lock(&self.listeners).remove(&address);
    }

    /// Returns the tasks of the open connections.
    pub(super) fn connections(&self) -> MutexGuard<'_, JoinSet<()>> {
        let mut connections = lock(&self.connections);
        while connections.try_join_next().is_some() {}
        connections
    }

    /// Passes a connection to the listener at its destination.
    fn enqueue(&self, route: Route, stream: DuplexStream) -> Option<()> {
        let listeners = lock(&self.listeners);
        let listener = listeners.get(&route.to).filter(|listener| !listener.is_refusing)?;
        listener.backlog.send((stream, route.from)).ok()
    }
}

/// The transport of one node.
#[derive(Debug)]
pub struct Endpoint {
    all: Arc<Endpoints>,
    switch: Arc<Switch>,
    local: SocketAddr,
    backlog: tokio::sync::Mutex<UnboundedReceiver<Accepted>>,
}

impl Endpoint {
    pub(super) fn refuse_connections(&self) {
        if let Some(listener) = lock(&self.all.listeners).get_mut(&self.local) {
            listener.is_refusing = true;
        }
    }
}

impl Transport for Endpoint {
    type Stream = DuplexStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
        let route = Route { from: self.local, to };
        let times_forgotten = handshake(&self.switch, route).await?;
        let (dialed, near) = duplex(BUFFER);
        let (far, accepted) = duplex(BUFFER);
        self.all.enqueue(route, accepted).ok_or(ErrorKind::ConnectionRefused)?;
        self.all.connections().spawn(relay(
            Arc::clone(&self.switch),
            route,
            times_forgotten,
            near,
            far,
        ));
        Ok(dialed)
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
