//! Requests over TCP: one connection per request, one frame there and one back.

use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use async_io::{Async, Timer};
use futures_lite::future::{or, yield_now};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use gossip_core::Request;
use gossip_driver::adapter::frame::{Incoming, Outgoing};
use gossip_driver::adapter::{Backoff, Closed, Engine, Served};

use crate::tasks::Tasks;

/// Accepts connections of other nodes, and serves those that the engine admits.
pub(crate) async fn accept(engine: Arc<Engine>, listener: Async<TcpListener>) {
    let mut serving = Tasks::default();
    let mut backoff = Backoff::new();
    loop {
        if let Some(until) = engine.waiting_until() {
            let elapsed = async {
                Timer::at(until).await;
            };
            or(serving.next(), elapsed).await;
            continue;
        }
        match serving.run_while(listener.accept()).await {
            Ok((stream, from)) => {
                backoff.worked();
                if let Some(served) = engine.admit(from) {
                    serving.add(serve(Arc::clone(&engine), stream, served));
                }
                // A flood of connections must not keep anything else waiting.
                serving.run_while(yield_now()).await;
            }
            Err(error) => {
                engine.socket_error("accept", &error);
                serving.run_while(Timer::after(backoff.failed())).await;
            }
        }
    }
}

/// Serves a request of another node.
async fn serve(engine: Arc<Engine>, mut stream: Async<TcpStream>, served: Served) {
    let exchanged = async {
        let max = engine.config().requests.frame_limit();
        let frame = read(&mut stream, max, |bytes, frame| served.received(bytes, frame)).await?;
        if let Some(reply) = served.handle_request(frame) {
            write(&mut stream, reply, |bytes| served.sent(bytes)).await?;
        }
        Ok(())
    };
    let closed = async {
        // The engine logs the reason.
        served.closed(Timer::at).await;
        Ok(())
    };
    let result: io::Result<()> = or(exchanged, closed).await;
    if let Err(error) = result {
        engine.socket_error("serve", &error);
    }
}

/// Makes a request of this node.
pub(crate) async fn exchange(engine: Arc<Engine>, request: Request<SocketAddr>, frame: Vec<u8>) {
    let exchanged = async {
        let connected = Async::<TcpStream>::connect(request.to).await;
        engine.handle_connection(&request, &connected);
        let mut stream = connected?;
        write(&mut stream, frame, |_| Ok(())).await?;
        read(&mut stream, engine.config().requests.frame_limit(), |_, _| Ok(())).await
    };
    match with_timeout(engine.time_left(request.deadline), exchanged).await {
        Ok(mut reply) => engine.handle_reply(&request, &mut reply),
        Err(error) => engine.handle_request_failed(&request, &error),
    }
}

async fn with_timeout<T>(
    limit: Duration,
    exchange: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let elapsed = async {
        Timer::after(limit).await;
        Err(io::ErrorKind::TimedOut.into())
    };
    or(exchange, elapsed).await
}

/// Writes a frame. Calls `on_progress` with the number of bytes of each step.
async fn write(
    stream: &mut Async<TcpStream>,
    frame: Vec<u8>,
    on_progress: impl Fn(usize) -> Result<(), Closed>,
) -> io::Result<()> {
    stream.get_ref().set_nodelay(true)?;
    let mut outgoing = Outgoing::new(frame);
    while !outgoing.rest().is_empty() {
        let written = stream.write(outgoing.rest()).await?;
        outgoing.advance(written)?;
        on_progress(written)?;
    }
    Ok(())
}

/// Reads a frame of at most `max` bytes. Calls `on_progress` with the number of bytes of each step, and the
/// frame so far.
async fn read(
    stream: &mut Async<TcpStream>,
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
