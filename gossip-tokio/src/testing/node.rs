//! Starts a node on an in-memory network.

use std::net::SocketAddr;
use std::sync::Arc;

use gossip_driver::adapter::{Driven, DriverGuard, Options, StartOver};
use gossip_driver::streams::Streams;
use tokio::task::JoinSet;

use super::endpoint::Endpoint;
use super::network::Network;
use super::udp::UdpSocket;
use crate::requests::{self, Guarded, Outgoing};
use crate::transport::node::{flush_requests, spawn};
use crate::{Error, Gossip, Starting, Tokio, Transport, driver, task};

/// The network and address that a node binds to when it starts.
pub(super) struct Binding {
    pub(super) network: Network,
    pub(super) address: SocketAddr,
    pub(super) has_udp: bool,
}

impl StartOver<Tokio, Binding> for Starting {
    fn start_over(options: Options, binding: Binding) -> Self {
        let host = binding.network.switch.host(binding.address);
        Box::pin(host.enter(binding.start(options)))
    }
}

impl Binding {
    async fn start(self, options: Options) -> Result<Gossip, Error> {
        let Self { network, address, has_udp } = self;
        let endpoint = network.listen(address).map_err(|source| Error::Bind {
            address,
            transport: "TCP",
            source,
        })?;
        let options = options.default_wall_clock(network.wall_clock());
        let power_on = |guard: &DriverGuard| {
            network.switch.host(address).set_engine(guard.engine());
            network.switch.update_links(|links| _ = links.powered_off.remove(&address));
        };
        if !has_udp {
            return spawn(options, |prepared| {
                power_on(&prepared.guard);
                Ok(endpoint)
            })
            .await;
        }
        crate::check_runtime()?;
        let options = options.time(crate::now).pausable(crate::is_paused);
        let (handle, guard) = options.prepare_in_memory().await?;
        power_on(&guard);
        let engine = guard.engine();
        let udp = UdpSocket::bind(&network.switch, address, engine);
        if !engine.config().requests.enabled {
            endpoint.refuse_connections();
        }
        let link = Arc::clone(engine.link());
        task::spawn(link.watch_driver(drive(udp, endpoint, guard)));
        Ok(handle)
    }
}

/// Drives a node with UDP until it stops, as [`driver::drive`] does on real sockets.
async fn drive(udp: UdpSocket, endpoint: Endpoint, guard: DriverGuard) {
    let guard = Arc::new(guard);
    let engine = guard.engine();
    let endpoint = Arc::new(Guarded::new(endpoint, &guard));
    let mut tasks = JoinSet::new();
    let listener = Arc::clone(&endpoint);
    task::spawn_in(&mut tasks, async move {
        requests::listen(listener.guard.engine(), &listener, Endpoint::accept).await;
    });
    let mut outgoing = Outgoing::new(engine);
    // It only takes over the probes of silent seeds, for which the engine would open real sockets.
    let streams = Streams::new(engine);
    let spawn_tasks = || {
        flush_requests(&mut outgoing, &streams, &endpoint, &mut tasks);
        false
    };
    driver::run(engine, Some(udp), spawn_tasks).await;
    tasks.shutdown().await;
}
