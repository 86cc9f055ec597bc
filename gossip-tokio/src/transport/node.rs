//! The start and the tasks of a node with a transport.

use std::sync::Arc;

use gossip_driver::adapter::{Driven, DriverGuard, Engine, Options, PreparedStreams};
use gossip_driver::config::UdpMode;
use gossip_driver::streams::{Peers, QUEUE_TIMEOUT, Streams};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Transport, streams};
use crate::driver::{self, Udp};
use crate::requests::{self, Guarded, Io, Outgoing};
use crate::{Error, Gossip, task};

/// Prepares a node, lets `open` make its transport, and spawns its driver.
pub(crate) async fn spawn<T: Transport>(
    options: Options,
    open: impl FnOnce(&mut PreparedStreams) -> Result<T, Error>,
) -> Result<Gossip, Error> {
    crate::check_runtime()?;
    let mut prepared =
        options.time(crate::now).pausable(crate::is_paused).prepare_streams().await?;
    let transport = open(&mut prepared)?;
    let PreparedStreams { handle, guard, mode, udp, .. } = prepared;
    let udp = udp.map(|udp| Udp::new(guard.engine(), udp)).transpose().map_err(Error::System)?;
    let link = Arc::clone(guard.engine().link());
    task::spawn(link.watch_driver(drive(mode, udp, transport, guard)));
    Ok(handle)
}

/// Drives a node until it stops. As in [`driver::drive`], the guard outlives the sockets.
async fn drive<T: Transport>(mode: UdpMode, udp: Option<Udp>, transport: T, guard: DriverGuard) {
    let guard = Arc::new(guard);
    let engine = guard.engine();
    let transport = Arc::new(Guarded::new(transport, &guard));
    let mut tasks = JoinSet::new();
    task::spawn_in(&mut tasks, listen(Arc::clone(engine), Arc::clone(&transport)));
    if mode == UdpMode::Send {
        let mut outgoing = Outgoing::new(engine);
        let spawn_tasks = || {
            outgoing.flush_tcp(&mut tasks);
            false
        };
        driver::run(engine, udp, spawn_tasks).await;
        tasks.shutdown().await;
    } else {
        send_over(engine, udp.map(Udp::receive_only), &transport, tasks).await;
    }
}

/// Runs the loop of a node that sends everything over its transport. Its requests join the `tasks`, which end with it.
async fn send_over<T: Transport>(
    engine: &Arc<Engine>,
    udp: Option<Udp>,
    transport: &Arc<Guarded<T>>,
    mut tasks: JoinSet<()>,
) {
    let mut streams = Streams::new(engine);
    let mut writers = JoinSet::new();
    let mut outgoing = Outgoing::new(engine);
    let flush = || {
        flush_requests(&mut outgoing, &streams, transport, &mut tasks);
        while writers.try_join_next().is_some() {}
        streams.send(|writer| {
            let transport = Arc::clone(transport);
            task::spawn_in(
                &mut writers,
                async move { streams::write(&transport.inner, writer).await },
            );
        })
    };
    driver::run(engine, udp, flush).await;
    // The node accepts nothing more while its last datagrams leave.
    tasks.shutdown().await;
    streams.close();
    let _ = timeout(QUEUE_TIMEOUT, async { while writers.join_next().await.is_some() {} }).await;
    writers.shutdown().await;
}

/// Makes the queued requests and seed probes over a transport.
pub(crate) fn flush_requests<T: Transport>(
    outgoing: &mut Outgoing,
    streams: &Streams,
    transport: &Arc<Guarded<T>>,
    tasks: &mut JoinSet<()>,
) {
    outgoing.flush(tasks, |to, observer| {
        let transport = Arc::clone(transport);
        async move { Ok(Io::new(transport.inner.connect_observed(to, observer).await?, T::is_reusable)) }
    });
    while let Some(probe) = streams.poll_seed_probe() {
        let transport = Arc::clone(transport);
        task::spawn_in(tasks, async move {
            let exchange = async {
                let stream = transport.inner.connect(probe.to).await?;
                probe.exchange(Io::new(stream, T::is_reusable)).await
            };
            let reply = async { timeout(probe.timeout, exchange).await? }.await;
            probe.finish(reply);
        });
    }
}

/// Serves the connections of other nodes.
async fn listen<T: Transport>(engine: Arc<Engine>, transport: Arc<Guarded<T>>) {
    let Guarded { inner: transport, guard } = &*transport;
    engine.set_peers(Peers {
        are_authenticated: transport.is_authenticated(),
        are_proxied: transport.is_behind_proxy(),
    });
    let admit = |stream, from| {
        let served = engine.admit(from);
        let guard = Arc::clone(guard);
        async move {
            let engine = guard.engine();
            if let Err(error) = streams::serve::<T>(engine, stream, served).await {
                engine.connection_failed(from, &error);
            }
        }
    };
    requests::accept_all(&engine, || transport.accept(), admit).await;
}
