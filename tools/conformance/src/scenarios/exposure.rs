use std::fmt::{self, Display};
use std::net::SocketAddr;

use gossip_driver::config::UdpMode;
use gossip_driver::error::{PlaintextCause, SetAddressError};
use gossip_driver::members::Identity;
use gossip_driver::seal::SealMode;
use gossip_driver::{Error, KeyRing, SealKey, Suite};

use crate::hosts::{exposed_hosts, loopback_hosts};
use crate::ports::with_own_port;
use crate::wait::{done, until};
use crate::{Adapter, Builder, Network};

/// A documentation address in each notation. Only nodes without peers advertise it, so nothing is sent there.
const REMOTE: [&str; 3] = ["198.51.100.1", "[::ffff:198.51.100.1]", "0xc6336401"];

type Configure = fn(Builder) -> Builder;

/// The options that do not keep a stranger out, and the cause that the error gives without TLS.
const UNPROTECTED: [(&str, Configure, PlaintextCause); 5] = [
    ("defaults", |it| it, PlaintextCause::NoKeyring),
    ("empty keyring", |it| it.key_ring(KeyRing::default()), PlaintextCause::NoKeyring),
    ("signed", |it| it.identity(Identity::new([1; 32])), PlaintextCause::NoKeyring),
    ("plain", |it| it.key_ring(keyring().mode(SealMode::Plain)), PlaintextCause::SealMode),
    ("prefer", |it| it.key_ring(keyring().mode(SealMode::Prefer)), PlaintextCause::SealMode),
];

fn keyring() -> KeyRing {
    SealKey::new(Suite::default(), [1; 32]).into()
}

/// Returns the ways in which a node on this network can use UDP.
fn udp_modes(network: Network) -> &'static [UdpMode] {
    match network {
        Network::Udp => &[UdpMode::Send],
        Network::Tcp | Network::Tls => &[UdpMode::Off, UdpMode::Receive, UdpMode::Send],
    }
}

/// Options of a node, and why they are refused beyond loopback, if they are.
struct Row {
    name: &'static str,
    configure: Configure,
    mode: UdpMode,
    cause: Option<PlaintextCause>,
}

impl Row {
    /// Returns each of the [`UNPROTECTED`] options in each UDP mode.
    fn all(network: Network) -> impl Iterator<Item = Self> {
        udp_modes(network).iter().flat_map(move |&mode| {
            UNPROTECTED.map(|(name, configure, cause)| {
                let cause = match (network, mode) {
                    (Network::Tls, UdpMode::Off) => None,
                    (Network::Tls, _) => Some(PlaintextCause::UdpMode),
                    _ => Some(cause),
                };
                Self { name, configure, mode, cause }
            })
        })
    }

    fn bind(&self, adapter: Adapter, host: &str) -> Builder {
        (self.configure)(adapter.bind(with_own_port(host)).udp(self.mode))
    }
}

impl Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, UDP mode {:?}", self.name, self.mode)
    }
}

/// Starts and stops a node. Returns the cause if it is refused as insecure.
fn refusal(builder: Builder) -> Option<PlaintextCause> {
    match builder.start() {
        Ok(node) => {
            done(node.shutdown());
            None
        }
        Err(Error::Insecure(insecure)) => Some(insecure.cause),
        Err(error) => panic!("{error}"),
    }
}

pub(super) fn plaintext_is_bound_only_if_permitted(adapter: Adapter) {
    for host in exposed_hosts() {
        for row in Row::all(adapter.network) {
            let builder = || row.bind(adapter, &host);
            assert_eq!(refusal(builder()), row.cause, "{host}, {row}");
            // What a node advertises does not limit who reaches its socket.
            assert_eq!(refusal(builder().advertise("127.0.0.1")), row.cause, "{host}, {row}");
            assert_eq!(refusal(builder().insecure()), None, "{host}, {row}");
        }
    }
}

pub(super) fn plaintext_is_advertised_only_if_permitted(adapter: Adapter) {
    for host in REMOTE {
        for row in Row::all(adapter.network) {
            let builder = || row.bind(adapter, "127.0.0.1").advertise(host);
            assert_eq!(refusal(builder()), row.cause, "{host}, {row}");
            assert_eq!(refusal(builder().insecure()), None, "{host}, {row}");
        }
    }
}

pub(super) fn plaintext_leaves_loopback_only_if_permitted(adapter: Adapter) {
    let remote = SocketAddr::from(([198, 51, 100, 1], 7946));
    for row in Row::all(adapter.network) {
        let node = row.bind(adapter, "127.0.0.1").start().unwrap();
        let cause = match node.set_address(remote) {
            Ok(()) => None,
            Err(SetAddressError::Insecure(insecure)) => Some(insecure.cause),
            Err(error) => panic!("{row}: {error}"),
        };
        assert_eq!(cause, row.cause, "{row}");
        assert_eq!(*node.local().address() == remote, cause.is_none(), "{row}");

        let permitted = row.bind(adapter, "127.0.0.1").insecure().start().unwrap();
        assert_eq!(permitted.set_address(remote), Ok(()), "{row}");
    }
}

pub(super) fn loopback_needs_no_permission(adapter: Adapter) {
    for host in loopback_hosts() {
        for row in Row::all(adapter.network) {
            assert_eq!(refusal(row.bind(adapter, &host)), None, "{host}, {row}");
        }
    }
}

/// `insecure` only permits plaintext, so it changes nothing for a node with a keyring.
pub(super) fn keyring_keeps_strangers_out(adapter: Adapter) {
    let switches: [Configure; 2] = [|it| it, Builder::insecure];
    for &mode in udp_modes(adapter.network) {
        for switch in switches {
            let builder = adapter.bind(with_own_port("0.0.0.0")).advertise("127.0.0.1");
            let node = switch(builder.udp(mode).key_ring(keyring())).start().unwrap();
            let seeds = [*node.local().address()];

            // The stranger uses UDP wherever the node listens for it.
            let stranger_mode = if mode == UdpMode::Off { mode } else { UdpMode::Send };
            let _stranger = adapter.node(1).udp(stranger_mode).seeds(seeds).start().unwrap();
            until(&node, |node| node.stats().rejected.unsealed > 0 || node.live_peer_count() > 0);
            assert_eq!(node.live_peer_count(), 0, "{mode:?}");

            let member = adapter.node(2).udp(mode).key_ring(keyring()).seeds(seeds);
            let member = member.start().unwrap();
            until(&member, |node| node.live_peer_count() == 1);
        }
    }
}
