//! Makes this node's requests on pooled connections. [`crate::connections::pool`] makes the decisions.

use std::io::{self, ErrorKind};
use std::mem::take;
use std::net::{SocketAddr, TcpStream};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;

use futures_lite::future::or;
use gossip_core::{Epoch, NodeId, Request};
use parking_lot::Mutex;
use socket2::SockRef;

use super::connection::{Buffered, Connection};
use crate::connections::frame::Trailer;
use crate::connections::pool::{NewConnection, Pool, PoolKey, PooledId, Unsent};
use crate::engine::Engine;
use crate::wait::notifier::Notifier;
use crate::wait::{until, until_with_timer};
use crate::{Node, trace};

/// A node's connection pool. It replaces [`Engine::poll_request`] in the driver loop.
///
/// The pool reuses a connection if the peer offers keep-alive. It closes idle connections after 5 s, when their member
/// departs or restarts, and beyond 256 connections in total.
#[derive(Debug)]
pub struct Dialer {
    client: Arc<Client>,
    /// The version of the member list against which the connections were last checked.
    members_version: u64,
}

impl Dialer {
    /// Creates the pool, and enables the node's [request reserve](gossip_core::Node::enable_request_reserve).
    #[must_use]
    pub fn new(engine: &Arc<Engine>) -> Self {
        engine.shared.command(|state, _| {
            state.node.enable_request_reserve();
            state.direct.may_have_room = true;
        });
        let pool = Mutex::new(Pool::new(engine.config.requests.timeout));
        Self { client: Arc::new(Client { engine: Arc::clone(engine), pool }), members_version: 0 }
    }

    /// Passes the node's requests to open connections, and returns the next connection to open.
    ///
    /// Call this until it returns `None` in each iteration of the driver loop.
    pub fn poll_dial(&mut self) -> Option<Dial> {
        let members_version = self.client.queue_requests();
        if self.members_version != members_version {
            self.members_version = members_version;
            self.client.close_outdated_connections();
        }
        // This also wakes the tasks that the steps above have affected.
        let NewConnection { id, changed, first } =
            self.client.update(|pool| pool.dials.pop_front())?;
        Some(Dial { entry: Entry { client: Arc::clone(&self.client), id, changed }, first })
    }
}

fn poll_request(node: &mut Node, now: gossip_core::Instant) -> Option<(PoolKey, Unsent)> {
    let mut frame = Vec::new();
    let request = node.poll_request(now, &mut frame)?;
    let info = node.request_info(request.id)?;
    let key = PoolKey {
        member: info.member,
        epoch: live_epoch(node, info.member),
        to: request.to,
        from: *node.local().address(),
        is_probe: info.is_probe,
    };
    Some((key, Unsent { request, frame }))
}

fn live_epoch(node: &Node, member: NodeId) -> Option<Epoch> {
    let member = node.member(&member)?;
    member.status().is_live().then(|| member.epoch())
}

/// A connection that the adapter must open and [`run`](Self::run) in a task.
#[derive(Debug)]
#[must_use = "the request fails unless the connection is run"]
pub struct Dial {
    entry: Entry,
    first: Unsent,
}

impl Dial {
    /// Returns the connection's first request, which has the address to dial.
    ///
    /// Pass it to [`Engine::handle_connection`] with the result of `connect`.
    pub fn request(&self) -> &Request<SocketAddr> {
        &self.first.request
    }

    /// Starts a non-blocking `connect` on an [`Engine::request_socket`], which becomes writable when that completes.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be created, or if the connection fails immediately.
    pub fn start_tcp(&self) -> io::Result<TcpStream> {
        let to = self.request().to;
        let socket = self.entry.client.engine.request_socket(to)?;
        match SockRef::from(&socket).connect(&to.into()) {
            #[cfg(unix)]
            Err(error) if error.raw_os_error() == Some(libc::EINPROGRESS) => {}
            #[cfg(not(unix))]
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            result => result?,
        }
        Ok(socket)
    }

    /// Awaits the connection, and makes requests on it until it closes. Reports all outcomes to the node.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
    pub async fn run<C: Connection, S: Future>(
        self,
        connecting: impl Future<Output = io::Result<C>>,
        sleep: impl Fn(Instant) -> S,
    ) {
        let Self { entry, first } = self;
        let requests =
            async { entry.make_requests(Buffered::new(connecting.await?, &[]), first).await };
        // `or` polls the requests first, so a reply that has arrived wins over its deadline.
        if let Err(error) = or(requests, entry.expired(sleep)).await
            && let Some(request) = entry.remove()
        {
            entry.client.engine.handle_request_failed(&request, &error);
        }
    }
}

/// The state that the dialer shares with the connection tasks.
#[derive(Debug)]
struct Client {
    engine: Arc<Engine>,
    /// Locked after the node, if both are.
    pool: Mutex<Pool>,
}

impl Client {
    /// Moves the node's new requests to the pool. Returns the version of the member list, which saves a second lock.
    fn queue_requests(&self) -> u64 {
        loop {
            let mut state = self.engine.shared.lock();
            let now = self.engine.now();
            let Some((key, unsent)) = poll_request(&mut state.node, now) else {
                return state.addresses.version();
            };
            drop(state);
            trace::request(self.engine.id(), key.to, unsent.frame.len());
            self.pool.lock().push(now, key, unsent);
        }
    }

    /// Closes the incoming and outgoing connections that a change of the member list has made useless.
    fn close_outdated_connections(&self) {
        self.engine.close_connections_of_dead_members();
        self.engine.read(|node| {
            let is_in_flight = |request: &Request<_>| node.request_info(request.id).is_some();
            let is_current = |key: &PoolKey| live_epoch(node, key.member) == key.epoch;
            self.pool.lock().retain(self.engine.now(), is_in_flight, is_current);
        });
    }

    /// Changes the pool. Once that is unlocked, wakes the affected tasks, and the driver if it must dial.
    fn update<R>(&self, change: impl FnOnce(&mut Pool) -> R) -> R {
        let mut pool = self.pool.lock();
        let dials = pool.dials.len();
        let result = change(&mut pool);
        let must_dial = pool.dials.len() > dials;
        let due = take(&mut pool.due);
        drop(pool);
        due.iter().for_each(Notifier::notify);
        if must_dial {
            self.engine.link.wake_driver();
        }
        result
    }
}

/// A connection's place in the pool. Dropping it removes the connection.
#[derive(Debug)]
struct Entry {
    client: Arc<Client>,
    id: PooledId,
    changed: Notifier,
}

impl Entry {
    /// Exchanges one request after another, until the pool or the server closes the connection.
    async fn make_requests(
        &self,
        mut io: Buffered<impl Connection>,
        mut unsent: Unsent,
    ) -> io::Result<()> {
        let engine = &self.client.engine;
        loop {
            let mut reply = io.exchange(unsent.frame, engine.config.requests.frame_limit()).await?;
            // The trailer is written with the reply. If it is late, closing is safe.
            let trailer = io.try_read_byte().await.and_then(Trailer::parse);
            // The connection is freed first, because the reply may start the next request.
            let is_kept = self.client.update(|pool| pool.on_reply(engine.now(), self.id, trailer));
            engine.handle_reply(&unsent.request, &mut reply);
            drop(reply);
            if !is_kept {
                return Ok(());
            }
            let Some(next) = self.next_request(&mut io).await else { return Ok(()) };
            unsent = next;
        }
    }

    /// Waits for a request. Returns `None` if the connection cannot carry one.
    async fn next_request(&self, io: &mut Buffered<impl Connection>) -> Option<Unsent> {
        // A server sends nothing unasked, so any input ends the connection.
        let ended = async {
            io.has_input().await;
            false
        };
        let assigned =
            until(&self.changed, || self.client.pool.lock().has_request(self.id).then_some(true));
        if or(ended, assigned).await && io.connection.is_reusable() {
            self.client.pool.lock().take_request(self.id)
        } else {
            None
        }
    }

    /// Fails once the connection has timed out or has been removed.
    async fn expired<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> io::Result<()> {
        let clock = &self.client.engine.link.clock;
        let poll = || match self.client.update(|pool| pool.poll_timeout(clock.now(), self.id)) {
            Some(timeout) => Continue(clock.to_runtime_instant(timeout)),
            None => Break(Err(ErrorKind::TimedOut.into())),
        };
        until_with_timer(&self.changed, sleep, poll).await
    }

    fn remove(&self) -> Option<Request<SocketAddr>> {
        self.client.update(|pool| pool.remove(self.client.engine.now(), self.id))
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.remove();
    }
}
