//! Requests: one connection each, with one frame there and one back.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::Request;
use gossip_driver::adapter::frame::{Incoming, Outgoing};
use gossip_driver::adapter::{Backoff, Closed, Driven, DriverGuard, Engine, Served};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

/// A listener or a transport, which is dropped before its node counts as stopped.
pub(crate) struct Guarded<T, E: Driven = Engine> {
    pub(crate) inner: T,
    _guard: Arc<DriverGuard<E>>,
}

impl<T, E: Driven> Guarded<T, E> {
    pub(crate) fn new(inner: T, guard: &Arc<DriverGuard<E>>) -> Self {
        Self { inner, _guard: Arc::clone(guard) }
    }
}

/// Tells the failure detector whether a peer's host accepted a connection.
///
/// See [`Transport::connect_observed`](crate::Transport::connect_observed). Dropping it reports nothing.
#[derive(Debug)]
pub struct ConnectObserver {
    engine: Arc<Engine>,
    request: Request<SocketAddr>,
}

impl ConnectObserver {
    /// Reports the result of `connect`. Errors other than [`io::ErrorKind::ConnectionRefused`] are ignored.
    pub fn report<S>(self, result: &io::Result<S>) {
        self.engine.handle_connection(&self.request, result);
    }
}

/// Converts a listener for tokio.
pub(crate) fn listener(listener: std::net::TcpListener) -> io::Result<TcpListener> {
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Opens a plain TCP connection for a request.
pub(crate) async fn connect(to: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(to).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Opens a plain TCP connection for a request, and reports the result.
pub(crate) async fn connect_observed(
    to: SocketAddr,
    observer: ConnectObserver,
) -> io::Result<TcpStream> {
    let result = connect(to).await;
    observer.report(&result);
    result
}

/// Accepts a plain TCP connection.
pub(crate) async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, from) = listener.accept().await?;
    // It fails only for a connection that has ended, as the first read will.
    let _ = stream.set_nodelay(true);
    Ok((stream, from))
}

/// Serves the requests of other nodes on plain TCP.
pub(crate) async fn listen<E: Driven>(engine: Arc<Engine>, listener: Guarded<TcpListener, E>) {
    let admit = |mut stream, from| {
        let (served, engine) = (engine.admit(from)?, Arc::clone(&engine));
        Some(async move {
            let serving = serve(&engine, &[], &mut stream, &served);
            if let Err(error) = while_admitted(&served, serving).await {
                engine.socket_error("serve", &error);
            }
        })
    };
    accept_all(&engine, || accept(&listener.inner), admit).await;
}

/// Accepts connections indefinitely, and runs a task for each that `admit` takes.
pub(crate) async fn accept_all<S, A, F>(
    engine: &Engine,
    accept: impl Fn() -> A,
    admit: impl Fn(S, SocketAddr) -> Option<F>,
) where
    A: Future<Output = io::Result<(S, SocketAddr)>>,
    F: Future<Output = ()> + Send + 'static,
{
    let mut serving = JoinSet::new();
    let mut backoff = Backoff::new();
    loop {
        while serving.try_join_next().is_some() {}
        if let Some(until) = engine.waiting_until() {
            // Fails if the time comes first, which ends the waiting too.
            let _ = timeout_at(until.into(), serving.join_next()).await;
            continue;
        }
        match accept().await {
            Ok((stream, from)) => {
                backoff.worked();
                admit(stream, from).map(|task| serving.spawn(task));
            }
            Err(error) => {
                engine.socket_error("accept", &error);
                sleep(backoff.failed()).await;
            }
        }
    }
}

/// Runs `serving` until the engine closes its connection, and logs why. The result is the default then.
pub(crate) async fn while_admitted<T: Default>(
    served: &Served,
    serving: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::select! {
        // Bytes that have arrived come before the deadline.
        biased;
        result = serving => result,
        _ = served.closed(|deadline| sleep_until(deadline.into())) => Ok(T::default()),
    }
}

/// Serves a request of another node. The bytes of its `start` have been read already.
pub(crate) async fn serve(
    engine: &Engine,
    start: &[u8],
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    served: &Served,
) -> io::Result<()> {
    let max = engine.config().requests.frame_limit();
    let request = start.chain(&mut *stream);
    let frame = read(request, max, |bytes, frame| served.received(bytes, frame)).await?;
    if let Some(reply) = served.handle_request(frame) {
        write(stream, reply, |bytes| served.sent(bytes)).await?;
    }
    Ok(())
}

/// Spawns a task for each request that the node has queued, and forgets the tasks that have ended.
pub(crate) fn spawn_all<S, C>(
    engine: &Arc<Engine>,
    tasks: &mut JoinSet<()>,
    connect: impl Fn(SocketAddr, ConnectObserver) -> C,
) where
    S: AsyncRead + AsyncWrite + Send + Unpin,
    C: Future<Output = io::Result<S>> + Send + 'static,
{
    while tasks.try_join_next().is_some() {}
    let mut frame = Vec::new();
    while let Some(request) = engine.poll_request(&mut frame) {
        let (engine, frame) = (Arc::clone(engine), std::mem::take(&mut frame));
        let observer = ConnectObserver { engine: Arc::clone(&engine), request: request.clone() };
        let connecting = connect(request.to, observer);
        tasks.spawn(async move {
            match exchange(&engine, connecting, frame, engine.time_left(request.deadline)).await {
                Ok(mut reply) => engine.handle_reply(&request, &mut reply),
                Err(error) => engine.handle_request_failed(&request, &error),
            }
        });
    }
}

/// Sends a frame on a new connection, and returns the reply.
pub(crate) async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    engine: &Engine,
    connecting: impl Future<Output = io::Result<S>>,
    frame: Vec<u8>,
    limit: Duration,
) -> io::Result<Vec<u8>> {
    let exchanged = async {
        let mut stream = connecting.await?;
        write(&mut stream, frame, |_| Ok(())).await?;
        read(stream, engine.config().requests.frame_limit(), |_, _| Ok(())).await
    };
    timeout(limit, exchanged).await?
}

/// Writes a frame. Calls `on_progress` with the number of bytes of each step.
async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    frame: Vec<u8>,
    on_progress: impl Fn(usize) -> Result<(), Closed>,
) -> io::Result<()> {
    let mut outgoing = Outgoing::new(frame);
    while !outgoing.rest().is_empty() {
        let written = stream.write(outgoing.rest()).await?;
        outgoing.advance(written)?;
        on_progress(written)?;
    }
    stream.flush().await
}

/// Reads a frame of at most `max` bytes. Calls `on_progress` with the number of bytes of each step, and the
/// frame so far.
async fn read(
    mut stream: impl AsyncRead + Unpin,
    max: usize,
    on_progress: impl Fn(usize, &[u8]) -> Result<(), Closed>,
) -> io::Result<Vec<u8>> {
    let mut incoming = Incoming::new(max);
    loop {
        let read = stream.read(incoming.space()).await?;
        incoming.advance(read)?;
        on_progress(read, incoming.frame())?;
        if let Some(frame) = incoming.take() {
            return Ok(frame);
        }
    }
}
