//! The servers of the control API.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::serve::Listener;
use gossip_tokio::Pending;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use hyper_util::service::TowerToHyperService;
use rustix::process::{Resource, getrlimit};
use tokio::sync::Semaphore;
use tokio_io_timeout::TimeoutWriter;

/// Maximum number of open connections per listener. Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 2_048;

/// Size limit of a connection's buffers, and so of a request's headers.
const MAX_BUFFER_LEN: usize = 64 << 10;

/// Timeout for a request's headers, and for an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for in-flight responses after the node has stopped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves requests until the node has stopped. Disconnects a client that stops reading for `write_timeout`, if any.
pub(crate) async fn serve(
    mut listener: impl Listener,
    router: Router,
    write_timeout: Option<Duration>,
    stopped: Pending<()>,
) {
    let open = GracefulShutdown::new();
    tokio::select! {
        _ = stopped => {}
        () = accept_all(&mut listener, &router, write_timeout, &open) => {}
    }
    // Release the address for the next agent while the last responses are sent.
    drop(listener);
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, open.shutdown()).await;
}

async fn accept_all(
    listener: &mut impl Listener,
    router: &Router,
    write_timeout: Option<Duration>,
    open: &GracefulShutdown,
) {
    let permits = Arc::new(Semaphore::new(max_connections()));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        let (stream, _) = listener.accept().await;
        let service = TowerToHyperService::new(router.clone());
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_BUFFER_LEN);
        let mut stream = TimeoutWriter::new(stream);
        stream.set_timeout(write_timeout);
        let stream = TokioIo::new(Box::pin(stream));
        let connection = open.watch(http.serve_connection(stream, service));
        tokio::spawn(async move {
            // A client disconnect is not worth logging.
            let _ = connection.await;
            drop(permit);
        });
    }
}

/// Returns a listener's connection limit, which leaves most file descriptors to the node and the handlers.
fn max_connections() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    MAX_CONNECTIONS.min(usize::try_from(files / 4).unwrap_or(MAX_CONNECTIONS))
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::io;

    use axum::routing::get;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::sleep;

    use super::*;
    use crate::api_types::WRITE_TIMEOUT;

    /// Accepts one connection in memory, which lets the test use virtual time.
    struct OneConnection(Option<DuplexStream>);

    impl Listener for OneConnection {
        type Io = DuplexStream;
        type Addr = ();

        async fn accept(&mut self) -> (DuplexStream, ()) {
            match self.0.take() {
                Some(stream) => (stream, ()),
                None => pending().await,
            }
        }

        fn local_addr(&self) -> io::Result<()> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connection_closes_only_if_client_stops_reading() {
        const BUFFER_LEN: usize = 64;
        let (server, mut client) = duplex(BUFFER_LEN);
        let router = Router::new().route("/", get(async || "x".repeat(100 * BUFFER_LEN)));
        tokio::spawn(async move {
            let open = GracefulShutdown::new();
            accept_all(&mut OneConnection(Some(server)), &router, Some(WRITE_TIMEOUT), &open).await;
        });
        client.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        for _ in 0..5 {
            client.read_exact(&mut [0; BUFFER_LEN]).await.unwrap();
            sleep(WRITE_TIMEOUT * 2 / 3).await;
        }
        sleep(WRITE_TIMEOUT).await;
        assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), BUFFER_LEN);
    }
}
