//! Members on addresses that other machines can reach.

use std::net::SocketAddr;

use gossip_driver::error::PlaintextCause;
use gossip_driver::members::Identity;
use gossip_driver::seal::SealMode;
use gossip_driver::swarm::{Builder, Swarm};
use gossip_driver::{Error, KeyRing, SealKey, Suite, Warning};

use super::{Start, fast_retry_config, member, warning};
use crate::hosts::exposed_hosts;
use crate::ports::with_own_port;
use crate::wait::done;

type Configure = fn(Builder<Result<Swarm, Error>>) -> Builder<Result<Swarm, Error>>;

/// The options that keep a stranger out.
const PROTECTED: [(&str, Configure); 4] = [
    ("keyring", |it| it.key_ring(keyring())),
    ("insecure with a keyring", |it| it.key_ring(keyring()).insecure()),
    ("signed", |it| it.identity(Identity::new([1; 32]))),
    ("insecure and signed", |it| it.identity(Identity::new([1; 32])).insecure()),
];

fn keyring() -> KeyRing {
    SealKey::new(Suite::default(), [1; 32]).into()
}

/// Checks which options let the members of these builders start.
fn check(host: &str, builder: impl Fn() -> Builder<Result<Swarm, Error>>) {
    let refused = builder().start();
    assert!(
        matches!(&refused, Err(Error::Insecure(it)) if it.cause == PlaintextCause::NoKeyring),
        "{host}: {refused:?}"
    );
    // A swarm cannot migrate, so it has no use for these modes.
    for mode in [SealMode::Plain, SealMode::Prefer] {
        let refused = builder().key_ring(keyring().mode(mode)).start();
        assert!(matches!(refused, Err(Error::Config(_))), "{host}, {mode}: {refused:?}");
    }
    let permitted: (&str, Configure) = ("insecure", Builder::insecure);
    for (name, configure) in PROTECTED.into_iter().chain([permitted]) {
        let started = configure(builder().name(name)).start();
        assert!(started.is_ok(), "{host}, {name}: {started:?}");
    }
}

/// Beyond loopback, a member needs a keyring, an identity or `insecure`. So does each sibling, which inherits nothing.
pub fn plaintext_is_bound_only_if_permitted(start: Start) {
    for host in exposed_hosts() {
        let builder = || Builder::new(with_own_port(&host), start);
        check(&host, builder);
        let first = builder().key_ring(keyring()).insecure().start().unwrap();
        check(&host, || first.sibling("sibling"));
    }
}

/// A member with a keyring or an identity does not peer with one that has neither, even if it is `insecure`.
pub fn protected_member_keeps_strangers_out(start: Start) {
    for (name, configure) in PROTECTED {
        let seed = Builder::new(with_own_port("0.0.0.0"), start).name("chat");
        let seed = configure(seed).start().unwrap();
        let address = SocketAddr::from(([127, 0, 0, 1], seed.local_addr().port()));
        let stranger = member(start).config(fast_retry_config()).seeds([address]).start().unwrap();
        assert!(done(seed.until(|core| *core.stats() != Default::default())), "{name}");
        assert!(matches!(warning(&mut stranger.events()), Warning::NoSeed { .. }), "{name}");
        assert_eq!(seed.contacts().len(), 0, "{name}");
    }
}
