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

use super::write_timeout::WriteTimeout;

/// Maximum number of open connections per listener. Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 2_048;

/// Size limit of a connection's buffers, and so of a request's headers.
const MAX_BUFFER_LEN: usize = 64 << 10;

/// Timeout for a request's headers, and for an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for in-flight responses after the node has stopped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves requests until the node has stopped. Disconnects a client that stops reading for `write_timeout`.
pub(crate) async fn serve(
    mut listener: impl Listener,
    router: Router,
    write_timeout: Duration,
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
    write_timeout: Duration,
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
        let stream = TokioIo::new(WriteTimeout::new(stream, write_timeout));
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
