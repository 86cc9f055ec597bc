//! Requests over TCP: one connection per request, one frame there and one back.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_core::Request;
use gossip_driver::adapter::frame::{Incoming, Outgoing};
use gossip_driver::adapter::{Backoff, Closed, Driven, DriverGuard, Engine, Served};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout, timeout_at};

/// Converts a listener for tokio.
pub(crate) fn tcp(listener: std::net::TcpListener) -> io::Result<TcpListener> {
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Accepts connections of other nodes, and serves those that the engine admits.
pub(crate) async fn accept(
    engine: Arc<Engine>,
    listener: TcpListener,
    guard: Arc<DriverGuard<impl Driven>>,
) {
    // Dropped in the opposite order: the listener is closed before the node has stopped.
    let _guard = guard;
    let listener = listener;
    let mut serving = JoinSet::new();
    let mut backoff = Backoff::new();
    loop {
        while serving.try_join_next().is_some() {}
        if let Some(until) = engine.waiting_until() {
            // Fails if the time comes first, which ends the waiting too.
            let _ = timeout_at(until.into(), serving.join_next()).await;
            continue;
        }
        match listener.accept().await {
            Ok((stream, from)) => {
                backoff.worked();
                if let Some(served) = engine.admit(from) {
                    serving.spawn(serve(Arc::clone(&engine), stream, served));
                }
            }
            Err(error) => {
                engine.socket_error("accept", &error);
                sleep(backoff.failed()).await;
            }
        }
    }
}

/// Serves a request of another node.
async fn serve(engine: Arc<Engine>, mut stream: TcpStream, served: Served) {
    let exchanged = async {
        let max = engine.config().requests.frame_limit();
        let frame = read(&mut stream, max, |bytes, frame| served.received(bytes, frame)).await?;
        if let Some(reply) = served.handle_request(frame) {
            write(&mut stream, reply, |bytes| served.sent(bytes)).await?;
        }
        Ok(())
    };
    let result: io::Result<()> = tokio::select! {
        // Bytes that have arrived come before the deadline.
        biased;
        result = exchanged => result,
        // The engine logs the reason.
        _ = served.closed(|deadline| sleep_until(deadline.into())) => Ok(()),
    };
    if let Err(error) = result {
        engine.socket_error("serve", &error);
    }
}

/// Makes a request of this node.
pub(crate) async fn exchange(engine: Arc<Engine>, request: Request<SocketAddr>, frame: Vec<u8>) {
    let exchanged = async {
        let mut stream = TcpStream::connect(request.to).await?;
        write(&mut stream, frame, |_| Ok(())).await?;
        read(&mut stream, engine.config().requests.frame_limit(), |_, _| Ok(())).await
    };
    match with_timeout(engine.time_left(request.deadline), exchanged).await {
        Ok(mut reply) => engine.handle_reply(&request, &mut reply),
        Err(error) => engine.handle_request_failed(&request, &error),
    }
}

async fn with_timeout<T>(
    limit: std::time::Duration,
    exchange: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(limit, exchange).await.unwrap_or_else(|elapsed| Err(elapsed.into()))
}

/// Writes a frame. Calls `on_progress` with the number of bytes of each step.
async fn write(
    stream: &mut TcpStream,
    frame: Vec<u8>,
    on_progress: impl Fn(usize) -> Result<(), Closed>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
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
    stream: &mut TcpStream,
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
