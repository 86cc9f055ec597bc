//! The sockets and tasks of request connections.

use std::io::{self, ErrorKind, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use async_io::{Async, ReadableOwned, Timer};
use futures_lite::AsyncWrite;
use futures_lite::future::yield_now;
use gossip_driver::adapter::{Backoff, Connection, Dial, Driven, Engine, Served};

use crate::tasks::Tasks;

/// Number of connections after which the listener yields, so that a flood keeps nothing else waiting.
const ACCEPTS_PER_TURN: u64 = 16;

/// Accepts connections of other nodes, and serves those that the engine admits.
pub(crate) async fn accept(engine: Arc<Engine>, listener: Async<TcpListener>) {
    let mut serving = Tasks::default();
    let mut backoff = Backoff::new();
    for count in 1..=u64::MAX {
        serving.run_while(engine.accepting(Timer::at)).await;
        match serving.run_while(next_connection(&listener)).await {
            Ok((stream, from)) => {
                backoff.worked();
                serving.add(serve(Arc::clone(&engine), stream, engine.admit(from)));
                if count % ACCEPTS_PER_TURN == 0 {
                    serving.run_while(yield_now()).await;
                }
            }
            Err(error) => {
                engine.accept_failed(&error);
                serving.run_while(Timer::after(backoff.failed())).await;
            }
        }
    }
}

/// Accepts a connection. Unlike `Async::accept`, it makes no system call each time that it is polled.
async fn next_connection(
    listener: &Async<TcpListener>,
) -> io::Result<(Async<TcpStream>, SocketAddr)> {
    loop {
        match listener.get_ref().accept() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => listener.readable().await?,
            result => return result.and_then(|(stream, from)| Ok((Async::new(stream)?, from))),
        }
    }
}

async fn serve(engine: Arc<Engine>, stream: Async<TcpStream>, served: Served) {
    // It fails only for a connection that has ended, as the first read will.
    let _ = stream.get_ref().set_nodelay(true);
    if let Err(error) = served.serve(Io::new(stream), &[], Timer::at).await {
        engine.link().socket_error("serve", &error);
    }
}

/// Opens a connection, and makes requests on it until it closes.
pub(crate) async fn dial(engine: Arc<Engine>, dial: Dial) {
    let request = dial.request().clone();
    let socket = dial.start_tcp();
    let connecting = async {
        let result = finish_connect(socket).await;
        engine.handle_connection(&request, &result);
        result
    };
    dial.run(connecting, Timer::at).await;
}

async fn finish_connect(socket: io::Result<TcpStream>) -> io::Result<Io> {
    let stream = Async::new_nonblocking(socket?)?;
    stream.writable().await?;
    stream.get_ref().take_error()?.map_or(Ok(Io::new(stream)), Err)
}

struct Io {
    stream: Arc<Async<TcpStream>>,
    /// Set once a read has drained the socket, to save the system calls that would block.
    readable: Option<ReadableOwned<TcpStream>>,
}

impl Io {
    fn new(stream: Async<TcpStream>) -> Self {
        Self { stream: Arc::new(stream), readable: None }
    }
}

impl Connection for Io {
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        loop {
            if let Some(readable) = &mut self.readable {
                ready!(Pin::new(readable).poll(cx))?;
            }
            let result = self.stream.get_ref().read(buf);
            let is_drained = !result.as_ref().is_ok_and(|read| *read == buf.len());
            self.readable = is_drained.then(|| Arc::clone(&self.stream).readable_owned());
            match result {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut &*self.stream).poll_write(cx, buf)
    }
}
