//! The sockets and tasks of request connections.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use gossip_core::Request;
use gossip_driver::adapter::{Backoff, Connection, Dialer, Driven, DriverGuard, Engine};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep};

use crate::task;

/// A listener or a transport, which is dropped before its node counts as stopped.
pub(crate) struct Guarded<T, E: Driven = Engine> {
    pub(crate) inner: T,
    /// The tasks of accepted connections share it, so that they also close first.
    pub(crate) guard: Arc<DriverGuard<E>>,
}

impl<T, E: Driven> Guarded<T, E> {
    pub(crate) fn new(inner: T, guard: &Arc<DriverGuard<E>>) -> Self {
        Self { inner, guard: Arc::clone(guard) }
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

/// Opens a plain TCP connection for requests.
pub(crate) async fn connect(engine: &Engine, to: SocketAddr) -> io::Result<TcpStream> {
    TcpSocket::from_std_stream(engine.request_socket(to)?).connect(to).await
}

/// Opens a plain TCP connection for requests, and reports the result.
pub(crate) async fn connect_observed(
    to: SocketAddr,
    observer: ConnectObserver,
) -> io::Result<TcpStream> {
    let result = connect(&observer.engine, to).await;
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

pub(crate) fn sleep_until(deadline: Instant) -> Sleep {
    tokio::time::sleep_until(deadline.into())
}

/// Serves the requests of other nodes on a listener that takes no datagram streams.
pub(crate) async fn listen<'l, L, E, S, A>(
    engine: &Arc<Engine>,
    listener: &'l Guarded<L, E>,
    accept: impl Fn(&'l L) -> A,
) where
    E: Driven,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    A: Future<Output = io::Result<(S, SocketAddr)>>,
{
    let admit = |stream, from| {
        let served = engine.admit(from);
        let guard = Arc::clone(&listener.guard);
        async move {
            if let Err(error) = served.serve(Io::new(stream, |_| true), &[], sleep_until).await {
                guard.engine().link().socket_error("serve", &error);
            }
        }
    };
    accept_all(engine, || accept(&listener.inner), admit).await;
}

/// Accepts connections indefinitely, and runs the task that `admit` returns for each.
pub(crate) async fn accept_all<S, A, F>(
    engine: &Engine,
    accept: impl Fn() -> A,
    admit: impl Fn(S, SocketAddr) -> F,
) where
    A: Future<Output = io::Result<(S, SocketAddr)>>,
    F: Future<Output = ()> + Send + 'static,
{
    let mut serving = JoinSet::new();
    let mut backoff = Backoff::new();
    loop {
        while serving.try_join_next().is_some() {}
        engine.accepting(sleep_until).await;
        match accept().await {
            Ok((stream, from)) => {
                backoff.worked();
                task::spawn_in(&mut serving, admit(stream, from));
            }
            Err(error) => {
                engine.accept_failed(&error);
                sleep(backoff.failed()).await;
            }
        }
    }
}

/// The outgoing request connections of a node.
pub(crate) struct Outgoing {
    engine: Arc<Engine>,
    dialer: Dialer,
}

impl Outgoing {
    pub(crate) fn new(engine: &Arc<Engine>) -> Self {
        Self { engine: Arc::clone(engine), dialer: Dialer::new(engine) }
    }

    /// Makes the queued requests over plain TCP.
    pub(crate) fn flush_tcp(&mut self, tasks: &mut JoinSet<()>) {
        self.flush(tasks, |to, observer| async move {
            Ok(Io::new(connect_observed(to, observer).await?, |_| true))
        });
    }

    /// Makes the queued requests, with a task for each new connection, and forgets the tasks that have ended.
    pub(crate) fn flush<C, F>(
        &mut self,
        tasks: &mut JoinSet<()>,
        connect: impl Fn(SocketAddr, ConnectObserver) -> F,
    ) where
        C: Connection + Send + 'static,
        F: Future<Output = io::Result<C>> + Send + 'static,
    {
        while tasks.try_join_next().is_some() {}
        while let Some(dial) = self.dialer.poll_dial() {
            let observer = ConnectObserver {
                engine: Arc::clone(&self.engine),
                request: dial.request().clone(),
            };
            let connecting = connect(dial.request().to, observer);
            task::spawn_in(tasks, dial.run(connecting, sleep_until));
        }
    }
}

/// A tokio stream as the driver's [`Connection`].
pub(crate) struct Io<S> {
    stream: S,
    is_reusable: fn(&S) -> bool,
}

impl<S> Io<S> {
    pub(crate) fn new(stream: S, is_reusable: fn(&S) -> bool) -> Self {
        Self { stream, is_reusable }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection for Io<S> {
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buf = ReadBuf::new(buf);
        Pin::new(&mut self.stream).poll_read(cx, &mut buf).map_ok(|()| buf.filled().len())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_reusable(&self) -> bool {
        (self.is_reusable)(&self.stream)
    }
}
