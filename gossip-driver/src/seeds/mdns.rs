//! Announces a node and finds others with mDNS (RFC 6762) and DNS-SD (RFC 6763).

pub(crate) mod answers;
mod lan;

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use gossip_core::NodeId;
use if_addrs::Interface;
use mdns_sd::{
    DaemonStatus, IfKind, IfPredicate, Receiver, ServiceDaemon, ServiceEvent, ServiceInfo,
};

use self::answers::Answers;
use self::lan::Lan;

/// The time in which the answers to the first query of a search arrive.
const FIRST_QUERY_TIME: Duration = Duration::from_millis(250);

/// The duration of a search. It covers two queries, because a responder multicasts a record at most once per second
/// (RFC 6762, section 6), and so may ignore the first.
const SEARCH_TIME: Duration = Duration::from_millis(1_250);

/// Time between two checks for answers, and whether a search is cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// How long to wait for a daemon's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for a daemon to stop.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a node cannot search.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MdnsError {
    #[error("no LAN interface is up for {0}")]
    NoInterface(SocketAddr),
    #[error(
        "no LAN interface is up, only the bridge {0}: bind to its address if the cluster is on it"
    )]
    OnlyBridge(String),
    #[error("cannot open UDP port 5353: {0}")]
    Port(String),
    #[error("cannot join the multicast group on {interface}: {reason}")]
    Group { interface: String, reason: String },
    #[error("this node does not even hear its own answer, so a firewall may block UDP port 5353")]
    Unheard,
    #[error("the mDNS thread does not respond")]
    Stalled,
    #[error(transparent)]
    Daemon(#[from] mdns_sd::Error),
}

/// A node's announcement, on the interfaces that were up when it began.
pub(crate) struct Mdns {
    daemons: Vec<Daemon>,
    /// The cluster's subtype of the service (RFC 6763, section 7.1), so that other clusters do not respond.
    subtype: String,
    /// The name of the instance and its host.
    name: String,
    id: NodeId,
    bound: SocketAddr,
    lan: Lan,
}

impl Mdns {
    /// Announces a node on the interfaces at which it listens, and responds to queries from now on.
    pub(crate) fn announce(
        cluster: &str,
        id: NodeId,
        bound: SocketAddr,
    ) -> Result<Self, MdnsError> {
        // A hash fits in a DNS label, whatever the name is.
        let subtype = format!("_{:.16}._sub._gossip._udp.local.", NodeId::from_name(cluster));
        // A copy of a data directory has the same id, and must not take this node's answers for its own.
        let name = format!("{id}-{:08x}", RandomState::new().hash_one(()) as u32);
        let host = format!("{name}.local.");
        let mut service = ServiceInfo::new(&subtype, &name, &host, (), bound.port(), None)?;
        // The name is unique, so probing for a conflict would only delay the announcement (RFC 6762, section 8.1).
        service.set_requires_probe(false);
        let service = service.enable_addr_auto();
        let lan = Lan::of(bound);
        let daemons = lan.groups().into_iter().map(|group| Daemon::start(group, service.clone()));
        let daemons = daemons.collect::<Result<Vec<_>, _>>()?;
        if daemons.is_empty() {
            return Err(MdnsError::NoInterface(bound));
        }
        Ok(Self { daemons, subtype, name, id, bound, lan })
    }

    /// Returns whether the announcement has this id, and the host's present addresses.
    pub(crate) fn is_current(&self, id: NodeId) -> bool {
        self.id == id && self.lan == Lan::of(self.bound)
    }

    /// Fails unless answers can arrive on every interface.
    pub(crate) fn check(&self) -> Result<(), MdnsError> {
        self.daemons.iter().try_for_each(Daemon::check)
    }

    /// Fails if a search cannot leave this host. It may still find the nodes in the host's containers.
    pub(crate) fn check_reach(&self) -> Result<(), MdnsError> {
        // An address that the user has chosen is on the network of the cluster.
        let bridge = self.lan.only_bridge().filter(|_| self.bound.ip().is_unspecified());
        bridge.map_or(Ok(()), |name| Err(MdnsError::OnlyBridge(name.into())))
    }

    /// Searches for [`SEARCH_TIME`], and shows the answers to the first query to `on_first`.
    ///
    /// The result is incomplete if the search is cancelled.
    pub(crate) fn search(
        &self,
        is_cancelled: impl Fn() -> bool,
        on_first: impl FnOnce(&Answers<'_>),
    ) -> Result<Answers<'_>, MdnsError> {
        let browse = |daemon: &Daemon| daemon.handle.browse(&self.subtype);
        let channels = self.daemons.iter().map(browse).collect::<Result<Vec<_>, _>>()?;
        let start = Instant::now();
        let listen = |answers: &mut Answers<'_>, until| {
            while start.elapsed() < until && !is_cancelled() {
                thread::park_timeout(POLL_INTERVAL);
                for event in channels.iter().flat_map(Receiver::drain) {
                    if let ServiceEvent::ServiceResolved(service) = event {
                        answers.insert(&service);
                    }
                }
            }
        };
        let mut answers = Answers::new(&self.name, &self.lan);
        listen(&mut answers, FIRST_QUERY_TIME);
        on_first(&answers);
        listen(&mut answers, SEARCH_TIME);
        for daemon in &self.daemons {
            // This also evicts the answers from the cache, so that the next search sees no stale ones.
            daemon.handle.stop_browse(&self.subtype)?;
        }
        // The daemon hides errors in sending, but the system loops each multicast that has gone out back to this node.
        if answers.has_any() { Ok(answers) } else { Err(MdnsError::Unheard) }
    }
}

/// A running mDNS daemon for some of the host's addresses.
struct Daemon {
    handle: ServiceDaemon,
    addresses: Vec<Interface>,
}

impl Daemon {
    fn start(addresses: Vec<Interface>, service: ServiceInfo) -> Result<Self, MdnsError> {
        // The daemon fails to start only if it has no socket for either IP version.
        let handle = ServiceDaemon::new().map_err(|error| MdnsError::Port(error.to_string()))?;
        let daemon = Self { handle, addresses: addresses.clone() };
        let unused = IfPredicate::new(move |address| !addresses.contains(address));
        daemon.handle.disable_interface(IfKind::Predicate(unused))?;
        daemon.handle.register(service)?;
        Ok(daemon)
    }

    /// Fails unless the daemon has a socket and a group membership for each address.
    fn check(&self) -> Result<(), MdnsError> {
        let status = self.handle.status()?.recv_timeout(STATUS_TIMEOUT);
        let Ok(DaemonStatus::Running(state)) = status else { return Err(MdnsError::Stalled) };
        for address in &self.addresses {
            let enabled = state.enabled_intfs().iter().find(|it| Some(it.index()) == address.index);
            let (socket, membership) = if address.ip().is_ipv4() {
                (state.ipv4_socket(), enabled.and_then(|it| it.ipv4()))
            } else {
                (state.ipv6_socket(), enabled.and_then(|it| it.ipv6()))
            };
            if let Some(reason) = socket.bind_error() {
                return Err(MdnsError::Port(reason.into()));
            }
            if let Some(reason) = membership.map_or(Some("it is not up"), |it| it.join_error()) {
                let interface = address.name.clone();
                return Err(MdnsError::Group { interface, reason: reason.into() });
            }
        }
        Ok(())
    }
}

impl Drop for Daemon {
    /// Waits until the daemon has sent its goodbye (RFC 6762, section 10.1), because the process may be about to exit.
    fn drop(&mut self) {
        if let Ok(stopped) = self.handle.shutdown() {
            let _ = stopped.recv_timeout(SHUTDOWN_TIMEOUT);
        }
    }
}
