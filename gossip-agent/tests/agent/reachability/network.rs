//! Agents behind proxies that drop chosen datagrams. TCP always passes.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::io::copy_bidirectional;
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

type Rule = Arc<Mutex<Box<dyn FnMut(&Datagram) -> bool + Send>>>;

/// The proxies. Dropping it ends them.
pub(crate) struct Network {
    rule: Rule,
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
        let (runtime, mut hosts) = (Runtime::new().unwrap(), Vec::new());
        let agents = agents.map(|(name, options)| {
            let (listener, proxy) = runtime.block_on(bind());
            let advertised = proxy.local_addr().unwrap().to_string();
            let agent = Agent::start(name, &[&["--advertise", &advertised], options].concat());
            let bound = agent.get("/v1/info")["bind"].as_str().unwrap().parse().unwrap();
            runtime.spawn(forward_streams(listener, bound));
            hosts.push(Host { name, bound, proxy: Arc::new(proxy) });
            agent
        });
        let rule: Rule = Arc::new(Mutex::new(Box::new(|_| false)));
        for host in &hosts {
            runtime.spawn(forward_datagrams(host.clone(), hosts.clone(), Arc::clone(&rule)));
        }
        let seeds = json!({"seeds": [agents[0].address()]}).to_string();
        for agent in &agents[1..] {
            assert_eq!(agent.request("POST", "/v1/join", &seeds).status, 200);
        }
        agents.iter().for_each(|agent| agent.until("up", N as u64));
        (Self { rule, _runtime: runtime }, agents)
    }

    /// Drops the datagrams that meet a condition from now on.
    pub(crate) fn drop_if(&self, rule: impl FnMut(&Datagram) -> bool + Send + 'static) {
        *self.rule.lock().unwrap() = Box::new(rule);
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

async fn forward_streams(listener: TcpListener, to: SocketAddr) {
    while let Ok((mut inbound, _)) = listener.accept().await {
        tokio::spawn(async move {
            // The connection must come from a member's address.
            let outbound = TcpSocket::new_v4()?;
            outbound.bind((to.ip(), 0).into())?;
            copy_bidirectional(&mut inbound, &mut outbound.connect(to).await?).await
        });
    }
}

/// Forwards the datagrams for one agent, each from the address that its sender advertises.
async fn forward_datagrams(to: Host, hosts: Vec<Host>, rule: Rule) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok((len, source)) = to.proxy.recv_from(&mut buffer).await {
        let Some(from) = hosts.iter().find(|host| host.bound == source) else { continue };
        let is_dropped = rule.lock().unwrap()(&Datagram { from: from.name, to: to.name, len });
        if !is_dropped {
            from.proxy.send_to(&buffer[..len], to.bound).await.unwrap();
        }
    }
}
