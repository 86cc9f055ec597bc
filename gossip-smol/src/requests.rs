//! The sockets and tasks of request connections.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_io::{Async, Timer};
use futures_lite::future::yield_now;
use futures_lite::{AsyncRead, AsyncWrite};
use gossip_driver::adapter::{Backoff, Connection, Dial, Engine, Served};

use crate::tasks::Tasks;

/// Accepts connections of other nodes, and serves those that the engine admits.
pub(crate) async fn accept(engine: Arc<Engine>, listener: Async<TcpListener>) {
    let mut serving = Tasks::default();
    let mut backoff = Backoff::new();
    loop {
        serving.run_while(engine.accepting(Timer::at)).await;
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

async fn serve(engine: Arc<Engine>, stream: Async<TcpStream>, served: Served) {
    // It fails only for a connection that has ended, as the first read will.
    let _ = stream.get_ref().set_nodelay(true);
    if let Err(error) = served.serve(Io(stream), &[], Timer::at).await {
        engine.socket_error("serve", &error);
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
    stream.get_ref().take_error()?.map_or(Ok(Io(stream)), Err)
}

struct Io(Async<TcpStream>);

impl Connection for Io {
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }
}
