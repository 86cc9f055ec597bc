//! Agents behind proxies that drop chosen datagrams, or delay all traffic. TCP always passes.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::try_join;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, UdpSocket};
use tokio::runtime::Runtime;

use crate::running::{Agent, host};

/// A datagram between two agents.
pub(crate) struct Datagram {
    pub(crate) from: &'static str,
    pub(crate) to: &'static str,
    pub(crate) len: usize,
}

impl Datagram {
    pub(crate) fn is_between(&self, one: &str, other: &str) -> bool {
        [(one, other), (other, one)].contains(&(self.from, self.to))
    }
}

/// What all proxies do to the traffic.
struct Faults {
    is_dropped: Box<dyn FnMut(&Datagram) -> bool + Send>,
    latency: Duration,
}

type SharedFaults = Arc<Mutex<Faults>>;

/// The proxies. Dropping it ends them.
pub(crate) struct Network {
    faults: SharedFaults,
    _runtime: Runtime,
}

/// An agent, as the proxies see it.
#[derive(Clone)]
struct Host {
    name: &'static str,
    bound: SocketAddr,
    /// The socket at the address that the agent advertises.
    proxy: Arc<UdpSocket>,
}

impl Network {
    /// Starts agents with these names and options, and waits until they know each other.
    pub(crate) fn start<const N: usize>(
        agents: [(&'static str, &[&str]); N],
    ) -> (Self, [Agent; N]) {
        let runtime = Runtime::new().unwrap();
        let faults = Faults { is_dropped: Box::new(|_| false), latency: Duration::ZERO };
        let faults = Arc::new(Mutex::new(faults));
        let mut hosts = Vec::new();
        let agents = agents.map(|(name, options)| {
            let (listener, proxy) = runtime.block_on(bind());
            let advertised = proxy.local_addr().unwrap().to_string();
            let agent = Agent::start(name, &[&["--advertise", &advertised], options].concat());
            let bound = agent.get("/v1/info")["bind"].as_str().unwrap().parse().unwrap();
            runtime.spawn(forward_streams(listener, bound, Arc::clone(&faults)));
            hosts.push(Host { name, bound, proxy: Arc::new(proxy) });
            agent
        });
        for host in &hosts {
            runtime.spawn(forward_datagrams(host.clone(), hosts.clone(), Arc::clone(&faults)));
        }
        let seeds = json!({"seeds": [agents[0].address()]}).to_string();
        for agent in &agents[1..] {
            assert_eq!(agent.request("POST", "/v1/join", &seeds).status, 200);
        }
        agents.iter().for_each(|agent| agent.until("up", N as u64));
        (Self { faults, _runtime: runtime }, agents)
    }

    /// Drops the datagrams that meet a condition from now on.
    pub(crate) fn drop_if(&self, rule: impl FnMut(&Datagram) -> bool + Send + 'static) {
        self.faults.lock().unwrap().is_dropped = Box::new(rule);
    }

    /// Delays all traffic from now on, as a full queue does.
    pub(crate) fn set_latency(&self, latency: Duration) {
        self.faults.lock().unwrap().latency = latency;
    }
}

/// Binds the same port for TCP and UDP.
async fn bind() -> (TcpListener, UdpSocket) {
    loop {
        let listener = TcpListener::bind((host(), 0)).await.unwrap();
        if let Ok(socket) = UdpSocket::bind(listener.local_addr().unwrap()).await {
            return (listener, socket);
        }
    }
}

async fn forward_streams(listener: TcpListener, to: SocketAddr, faults: SharedFaults) {
    while let Ok((mut inbound, _)) = listener.accept().await {
        let faults = Arc::clone(&faults);
        tokio::spawn(async move {
            // The connection must come from a member's address.
            let socket = TcpSocket::new_v4()?;
            socket.bind((to.ip(), 0).into())?;
            let mut outbound = socket.connect(to).await?;
            let (from_client, to_client) = inbound.split();
            let (from_server, to_server) = outbound.split();
            try_join(copy(from_client, to_server, &faults), copy(from_server, to_client, &faults))
                .await
        });
    }
}

/// Forwards one direction of a stream.
async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    faults: &SharedFaults,
) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    while let len @ 1.. = from.read(&mut buffer).await? {
        let latency = faults.lock().unwrap().latency;
        if !latency.is_zero() {
            tokio::time::sleep(latency).await;
        }
        to.write_all(&buffer[..len]).await?;
    }
    to.shutdown().await
}

/// Forwards the datagrams for one agent, each from the address that its sender advertises.
async fn forward_datagrams(to: Host, hosts: Vec<Host>, faults: SharedFaults) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok((len, source)) = to.proxy.recv_from(&mut buffer).await {
        let Some(from) = hosts.iter().find(|host| host.bound == source) else { continue };
        if (faults.lock().unwrap().is_dropped)(&Datagram { from: from.name, to: to.name, len }) {
            continue;
        }
        let latency = faults.lock().unwrap().latency;
        if latency.is_zero() {
            from.proxy.send_to(&buffer[..len], to.bound).await.unwrap();
            continue;
        }
        let proxy = Arc::clone(&from.proxy);
        let bytes = buffer[..len].to_vec();
        tokio::spawn(async move {
            tokio::time::sleep(latency).await;
            proxy.send_to(&bytes, to.bound).await
        });
    }
}
