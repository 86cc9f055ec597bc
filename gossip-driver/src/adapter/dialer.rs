//! Makes this node's requests on pooled connections. [`crate::connections::pool`] makes the decisions.

use std::io::{self, ErrorKind};
use std::mem::take;
use std::net::{SocketAddr, TcpStream};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;

use futures_lite::future::or;
use gossip_core::events::ConnectionOutcome;
use gossip_core::{Epoch, NodeId, Request};
use parking_lot::Mutex;
use socket2::SockRef;

use super::connection::{Buffered, Connection};
use crate::connections::frame::Trailer;
use crate::connections::pool::{NewConnection, Pool, PoolKey, PooledId, Unsent};
use crate::engine::Engine;
use crate::wait::{Notifier, until, until_with_timer};
use crate::{Node, trace};

/// A node's connection pool, which makes its requests.
///
/// The pool reuses a connection if the peer offers keep-alive. It closes idle connections after 5 s, or when their member
/// departs or restarts. All nodes of a process share one budget for idle connections, both dialed and accepted: an
/// eighth of the open-file limit at the node's start, and at most 1,024.
#[derive(Debug)]
pub struct Dialer {
    client: Arc<Client>,
    /// The numbers of member changes and of failed requests when the connections were last checked.
    checked: (u64, u64),
}

impl Dialer {
    /// Creates the pool.
    #[must_use]
    pub fn new(engine: &Arc<Engine>) -> Self {
        let pool =
            Mutex::new(Pool::new(engine.config.requests.timeout, engine.idle_budget.clone()));
        Self { client: Arc::new(Client { engine: Arc::clone(engine), pool }), checked: (0, 0) }
    }

    /// Passes the node's requests to open connections, and returns the next connection to open.
    ///
    /// Call this until it returns `None` in each iteration of the driver loop.
    pub fn poll_dial(&mut self) -> Option<Dial> {
        let counts = self.client.queue_requests();
        if self.checked.0 != counts.0 {
            self.client.engine.close_connections_of_dead_members();
        }
        if self.checked != counts {
            self.checked = counts;
            self.client.close_outdated_connections();
        }
        // This also wakes the tasks that the steps above have affected.
        let NewConnection { id, changed, request } =
            self.client.update(|pool| pool.dials.pop_front())?;
        Some(Dial { entry: Entry { client: Arc::clone(&self.client), id, changed }, request })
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
        probe: info.is_probe.then_some(request.id),
    };
    Some((key, Unsent { request, frame, retried_until: info.retried_until }))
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
    request: Request<SocketAddr>,
}

impl Dial {
    /// Returns the request that the connection is opened for, which has the address to dial.
    ///
    /// Pass it to [`Engine::handle_connection`] with the result of `connect`.
    pub fn request(&self) -> &Request<SocketAddr> {
        &self.request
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
        let entry = self.entry;
        let requests = async { entry.make_requests(Buffered::new(connecting.await?, &[])).await };
        // `or` polls the requests first, so a reply that has arrived wins over its deadline.
        if let Err(error) = or(requests, entry.expired(sleep)).await {
            entry.fail(&error);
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
    /// Moves the node's new requests to the pool. Returns the numbers of member changes and of failed requests,
    /// which saves a second lock.
    fn queue_requests(&self) -> (u64, u64) {
        loop {
            let mut state = self.engine.shared.lock();
            let now = self.engine.now();
            let Some((key, unsent)) = poll_request(&mut state.node, now) else {
                return (state.addresses.version(), state.node.stats().traffic.requests_failed);
            };
            drop(state);
            trace::request(self.engine.id(), key.to, unsent.frame.len());
            self.pool.lock().push(now, key, unsent);
        }
    }

    /// Closes the outgoing connections that a member change or a failed request has made useless.
    fn close_outdated_connections(&self) {
        self.engine.read(|node| {
            let is_in_flight = |request: &Request<_>| node.request_info(request.id).is_some();
            let is_current =
                |key: &PoolKey| key.epoch.is_some() && live_epoch(node, key.member) == key.epoch;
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
    async fn make_requests(&self, mut io: Buffered<impl Connection>) -> io::Result<()> {
        let Client { engine, pool } = &*self.client;
        self.client.update(|pool| pool.on_connected(engine.now(), self.id));
        // The first request is written without a check, so that a peer that only closes cannot cause a loop of dials.
        let mut next = pool.lock().take_request(engine.now(), self.id);
        loop {
            if next.is_none() {
                next = self.next_request(&mut io).await;
            }
            let Some(Unsent { request, frame, .. }) = next.take() else { return Ok(()) };
            let on_progress = || pool.lock().on_progress(engine.now(), self.id);
            io.write(frame, None, on_progress).await?;
            let mut reply = io.read(engine.config.requests.frame_limit()).await?;
            // The trailer is written with the reply. If it is late, closing is safe.
            let trailer = io.try_read_byte().await.and_then(Trailer::parse);
            // The connection is freed first, because the reply may start the next request.
            self.client.update(|pool| pool.on_reply(engine.now(), self.id, trailer));
            engine.handle_reply(&request, &mut reply);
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
            self.client.pool.lock().take_request(self.client.engine.now(), self.id)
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

    /// Removes the connection, and reports the request that fails with it.
    fn fail(&self, error: &io::Error) {
        let engine = &self.client.engine;
        engine.check_open_files(error);
        let failed = self.client.update(|pool| pool.fail(engine.now(), self.id));
        let Some((request, was_written)) = failed else { return };
        let unopened = match error.kind() {
            // A rejected certificate or an invalid reply would be the same in a retry.
            ErrorKind::InvalidData => return engine.abort_request(&request, error),
            _ if was_written => None,
            ErrorKind::ConnectionRefused => Some(ConnectionOutcome::Refused),
            _ => Some(ConnectionOutcome::Unanswered),
        };
        engine.handle_request_failed(&request, unopened, error);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.fail(&ErrorKind::ConnectionAborted.into());
    }
}
