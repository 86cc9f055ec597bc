//! The sockets and tasks of request connections.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Instant;

use gossip_driver::adapter::{Connection, Dial, Dialer, Driven, Engine, Served};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Registry};

use crate::readiness::Readiness;
use crate::tasks::{TaskHandle, Tasks};

/// The listener and the connections of a node.
pub(crate) struct Requests {
    engine: Arc<Engine>,
    registry: Arc<Registry>,
    listener: Option<TcpListener>,
    pub(crate) acceptable: Readiness,
    dialer: Dialer,
    tasks: Tasks,
}

impl Requests {
    pub(crate) fn new(
        engine: &Arc<Engine>,
        listener: Option<TcpListener>,
        registry: Registry,
        driver: Waker,
    ) -> Self {
        Self {
            engine: Arc::clone(engine),
            registry: Arc::new(registry),
            listener,
            acceptable: Readiness::default(),
            dialer: Dialer::new(engine),
            tasks: Tasks::new(driver),
        }
    }

    /// Returns the earliest deadline of the listener and all connections.
    pub(crate) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let accept = self
            .acceptable
            .since(now)
            .map(|since| since.max(self.engine.waiting_until().unwrap_or(since)));
        self.tasks.deadline(now).into_iter().chain(accept).min()
    }

    /// Makes all queued requests.
    pub(crate) fn flush(&mut self) {
        while let Some(next) = self.dialer.poll_dial() {
            self.tasks.spawn(|task| {
                let socket = next
                    .start_tcp()
                    .and_then(|socket| Io::new(TcpStream::from_std(socket), &self.registry, &task));
                dial(Arc::clone(&self.engine), next, socket, task)
            });
        }
        self.tasks.poll_woken();
    }

    /// Continues the connections that are ready, and accepts up to a batch of new ones.
    pub(crate) fn handle_events(&mut self, events: &Events) {
        for event in events {
            self.tasks.handle_event(event);
        }
        let Some(listener) = &self.listener else { return };
        for _ in 0..Engine::BATCH {
            if self.engine.waiting_until().is_some() {
                return;
            }
            let attempt = self.acceptable.accept(&self.engine, || listener.accept());
            let Some((socket, from)) = attempt else { return };
            let served = self.engine.admit(from);
            self.tasks.spawn(|task| {
                let socket =
                    socket.set_nodelay(true).and_then(|()| Io::new(socket, &self.registry, &task));
                serve(Arc::clone(&self.engine), served, socket, task)
            });
        }
    }
}

async fn dial(engine: Arc<Engine>, dial: Dial, socket: io::Result<Io>, task: Arc<TaskHandle>) {
    let request = dial.request().clone();
    let connecting = async {
        let result = async { socket?.connected().await }.await;
        engine.handle_connection(&request, &result);
        result
    };
    dial.run(connecting, |deadline| task.sleep_until(deadline)).await;
}

async fn serve(engine: Arc<Engine>, served: Served, socket: io::Result<Io>, task: Arc<TaskHandle>) {
    let serving = async { served.serve(socket?, &[], |deadline| task.sleep_until(deadline)).await };
    if let Err(error) = serving.await {
        engine.link().socket_error("serve", &error);
    }
}

/// A socket that is registered with its task's token. It needs no waker, because each of its events polls that task.
struct Io {
    socket: TcpStream,
    task: Arc<TaskHandle>,
    registry: Arc<Registry>,
}

impl Io {
    fn new(
        mut socket: TcpStream,
        registry: &Arc<Registry>,
        task: &Arc<TaskHandle>,
    ) -> io::Result<Self> {
        registry.register(&mut socket, task.token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self { socket, registry: Arc::clone(registry), task: Arc::clone(task) })
    }

    async fn connected(self) -> io::Result<Self> {
        poll_fn(|_| match self.socket.take_error() {
            Ok(None) if self.socket.peer_addr().is_ok() => Poll::Ready(Ok(())),
            Ok(None) => Poll::Pending,
            Ok(Some(error)) | Err(error) => Poll::Ready(Err(error)),
        })
        .await?;
        Ok(self)
    }
}

impl Connection for Io {
    fn poll_read(&mut self, _: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        if !self.task.is_readable() {
            return Poll::Pending;
        }
        let read = ready!(poll_io(|| self.socket.read(buf)))?;
        // With epoll, a short read means that the socket is drained. Other systems need a read that would block.
        if cfg!(target_os = "linux") && read < buf.len() {
            self.task.clear_readable();
        }
        Poll::Ready(Ok(read))
    }

    fn poll_write(&mut self, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        poll_io(|| self.socket.write(buf))
    }
}

impl Drop for Io {
    fn drop(&mut self) {
        // The socket is closed next, which has the same effect.
        let _ = self.registry.deregister(&mut self.socket);
    }
}

fn poll_io(mut operation: impl FnMut() -> io::Result<usize>) -> Poll<io::Result<usize>> {
    loop {
        match operation() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Poll::Pending,
            result => return Poll::Ready(result),
        }
    }
}
