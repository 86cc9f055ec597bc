//! Members behind a symmetric NAT, for which relays on loopback stand in.

use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Duration;

use gossip_driver::swarm::{Builder, Config, Swarm};
use gossip_driver::{Error, Warning};

use super::{Start, fast_retry_config, joined, member, text, warning};
use crate::ports::with_own_port;
use crate::wait::done;

/// A mapping of a NAT. What a member sends to `address` reaches the destination from another port.
struct Mapping {
    address: SocketAddr,
    state: Arc<Mutex<Sockets>>,
}

struct Sockets {
    inside: UdpSocket,
    outside: UdpSocket,
    member: Option<SocketAddr>,
}

impl Mapping {
    fn to(destination: SocketAddr) -> Self {
        let inside = socket();
        let address = inside.local_addr().unwrap();
        let state = Arc::new(Mutex::new(Sockets { inside, outside: socket(), member: None }));
        let outbound = Arc::downgrade(&state);
        let inbound = Arc::downgrade(&state);
        thread::spawn(move || {
            while let Some((bytes, from, state)) = receive(&outbound, |it| &it.inside) {
                let mut sockets = state.lock().unwrap();
                sockets.member = Some(from);
                _ = sockets.outside.send_to(&bytes, destination);
            }
        });
        thread::spawn(move || {
            while let Some((bytes, from, state)) = receive(&inbound, |it| &it.outside) {
                let sockets = state.lock().unwrap();
                if let Some(member) = sockets.member
                    && from == destination
                {
                    _ = sockets.inside.send_to(&bytes, member);
                }
            }
        });
        Self { address, state }
    }

    /// Takes another public port.
    fn rebind(&self) {
        self.state.lock().unwrap().outside = socket();
    }
}

fn socket() -> UdpSocket {
    let socket = UdpSocket::bind(with_own_port("127.0.0.1")).unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(10))).unwrap();
    socket
}

/// Waits for a datagram on one side of a mapping, until the mapping is dropped.
fn receive(
    state: &Weak<Mutex<Sockets>>,
    side: fn(&Sockets) -> &UdpSocket,
) -> Option<(Vec<u8>, SocketAddr, Arc<Mutex<Sockets>>)> {
    let mut buf = [0; 2_048];
    loop {
        // If the two sides held the mapping while they wait, they would keep each other running.
        let socket = side(&state.upgrade()?.lock().unwrap()).try_clone().unwrap();
        if let Ok((len, from)) = socket.recv_from(&mut buf) {
            return Some((buf[..len].to_vec(), from, state.upgrade()?));
        }
    }
}

/// Returns the builder of a member that talks only through some mappings.
fn behind(start: Start, config: Config, mappings: &[Mapping]) -> Builder<Result<Swarm, Error>> {
    let allowed: Vec<_> = mappings.iter().map(|mapping| mapping.address).collect();
    member(start).config(config).block(move |peer| !allowed.contains(&peer))
}

/// A leaf warns while all hubs are full, and is served once a slot is free.
pub fn leaf_warns_of_full_hubs(start: Start) {
    let full = || member(start).config(fast_retry_config().with(|config| config.max_leaves = 0));
    let seed = full().start().unwrap();
    let others = [(); 2].map(|()| joined(full(), &seed));
    let roomy = joined(member(start), &seed);
    let mappings = [&seed, &others[0], &others[1], &roomy].map(|it| Mapping::to(it.local_addr()));
    let addresses = mappings.each_ref().map(|mapping| mapping.address);
    let config =
        fast_retry_config().with(|config| config.reconnect_interval = Duration::from_secs(1));
    let leaf = behind(start, config, &mappings).seeds(&addresses[..3]).start().unwrap();
    let mut events = leaf.events();
    let hubs = loop {
        match warning(&mut events) {
            Warning::NoRoom { hubs } => break hubs,
            // On a busy machine, the seeds may answer late.
            Warning::NoSeed { .. } => {}
            other => panic!("{other:?}"),
        }
    };
    assert!(!hubs.is_empty() && hubs.iter().all(|hub| addresses[..3].contains(hub)), "{hubs:?}");

    leaf.set_seeds(&addresses[3..]).unwrap();
    assert!(done(roomy.until(|core| core.contacts().any(|contact| contact.is_leaf()))));
    done(seed.publish("welcome")).unwrap();
    assert_eq!(text(&mut events), "welcome");
}

/// After the hint a member is served at its new address, long before its next ping.
pub fn hint_moves_a_member(start: Start) {
    let lazy = Config::default().with(|config| {
        config.ping_interval = Duration::from_secs(60);
        (config.keep_alive, config.reconnect_interval) =
            (Duration::from_mins(10), Duration::from_mins(10));
    });
    let seed = member(start).config(lazy.clone()).start().unwrap();
    let mappings = [Mapping::to(seed.local_addr())];
    let mover = behind(start, lazy, &mappings).seeds([mappings[0].address]).start().unwrap();
    assert!(done(seed.until(|core| core.contacts().count() == 1)));
    mappings[0].rebind();
    mover.network_changed();
    assert!(done(seed.until(|core| core.stats().contacts.moved == 1)));
    done(seed.publish("found you")).unwrap();
    assert_eq!(text(&mut mover.events()), "found you");
    assert_eq!(seed.stats().contacts.gained, 1);
}
