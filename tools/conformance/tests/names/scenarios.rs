//! The scenarios, on one adapter each.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip_core::Config;
use gossip_driver::seeds::SeedOutcome;
use gossip_driver::{Builder, Error, Gossip, Member, Options};

use crate::system::{RESOLVER_TIMEOUT, ip, set_hosts};

/// The function that starts a node on an adapter.
pub(crate) type Start = fn(Options) -> Result<Gossip, Error>;

/// A scenario on one adapter. It panics if the adapter fails it.
pub(crate) type Scenario = fn(Start);

/// All scenarios by name.
pub(crate) const ALL: &[(&str, Scenario)] = &[
    ("name_with_own_address_is_resolved_again", name_with_own_address_is_resolved_again),
    ("name_with_live_members_is_resolved_seldom", name_with_live_members_is_resolved_seldom),
    ("name_without_answer_delays_no_other", name_without_answer_delays_no_other),
    ("start_that_was_given_up_holds_no_port", start_that_was_given_up_holds_no_port),
    ("node_on_all_addresses_follows_its_way", node_on_all_addresses_follows_its_route),
    ("plaintext_is_exposed_only_if_permitted", plaintext_is_exposed_only_if_permitted),
];

/// Timeout of a wait, far longer than a busy machine needs.
const TIMEOUT: Duration = Duration::from_secs(60);

const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

fn start(start: Start, ip: &str, seeds: &[&str]) -> Gossip {
    let mut config = Config::local();
    config.join.reconnect_interval = Duration::from_millis(100);
    config.join.timeout = JOIN_TIMEOUT;
    let builder = Builder::new(format!("{ip}:7946"), start).config(config).seeds(seeds);
    builder.insecure().start().expect("a node starts")
}

/// Waits until the node knows this number of live peers.
#[track_caller]
fn knows(node: &Gossip, peers: usize) {
    let met = node.until(move |node| node.live_peer_count() == peers);
    assert_eq!(met.wait_timeout(TIMEOUT), Some(true), "it knows {}", node.live_peer_count());
}

/// Joins through a name. Retries after a timeout, which a busy machine can cause.
fn join(node: &Gossip, name: &str) -> Vec<SeedOutcome> {
    let begin = Instant::now();
    loop {
        let attempt = Instant::now();
        let outcomes = node.join([name]).wait_timeout(TIMEOUT).expect("the name is in the file");
        if outcomes[0].result.is_ok() || attempt.elapsed() < JOIN_TIMEOUT {
            return outcomes;
        }
        assert!(begin.elapsed() < TIMEOUT, "{outcomes:?}");
    }
}

/// Stops the nodes, so that their addresses are free.
fn stop(nodes: &[Gossip]) {
    for node in nodes {
        assert_eq!(node.shutdown().wait_timeout(TIMEOUT), Some(()));
    }
}

/// A name of the whole cluster shows each node only itself at first.
fn name_with_own_address_is_resolved_again(adapter: Start) {
    set_hosts("127.0.0.1 one.test\n127.0.0.2 other.test\n");
    let one = start(adapter, "127.0.0.1", &["one.test:7946"]);
    let other = start(adapter, "127.0.0.2", &["other.test:7946"]);
    for (node, name) in [(&one, "one.test:7946"), (&other, "other.test:7946")] {
        let outcomes = join(node, name);
        assert!(matches!(outcomes[0].result, Ok(id) if id == node.id()), "{outcomes:?}");
    }
    set_hosts("127.0.0.1 one.test\n127.0.0.2 one.test\n");
    knows(&one, 1);
    knows(&other, 1);
    stop(&[one, other]);
}

/// Two halves of a cluster start under two names. One of the names shows all nodes later.
fn name_with_live_members_is_resolved_seldom(adapter: Start) {
    let ips = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"];
    let names = ["here.test", "here.test", "there.test", "there.test"];
    let write = |names: [&str; 4]| {
        let lines = ips.iter().zip(names).map(|(ip, name)| format!("{ip} {name}\n"));
        set_hosts(&String::from_iter(lines));
    };
    write(names);
    let nodes = std::array::from_fn::<_, 4, _>(|index| {
        start(adapter, ips[index], &[&format!("{}:7946", names[index])])
    });
    for node in &nodes {
        knows(node, 1);
    }
    write(["here.test"; 4]);
    for node in &nodes {
        knows(node, 3);
    }
    stop(&nodes);
}

/// The name server is silent about one of two names.
fn name_without_answer_delays_no_other(adapter: Start) {
    set_hosts("127.0.0.1 peers.test\n127.0.0.2 peers.test\n");
    let one = start(adapter, "127.0.0.1", &[]);
    let other = start(adapter, "127.0.0.2", &["slow.test:7946", "peers.test:7946"]);
    let met = other.until(|node| node.live_peer_count() == 1);
    assert_eq!(met.wait_timeout(RESOLVER_TIMEOUT / 2), Some(true));
    stop(&[one, other]);
}

/// The name server is silent about the address to advertise, and the program falls back to another one.
fn start_that_was_given_up_holds_no_port(adapter: Start) {
    let options = Builder::new("127.0.0.1:7946", |options| options).advertise("slow.test");
    let given_up = options.start().prepare().wait_timeout(Duration::from_millis(100));
    assert!(given_up.is_none(), "{given_up:?}");
    stop(&[start(adapter, "127.0.0.1", &[])]);
}

/// The network comes up after the start, and the route to the seed changes later.
fn node_on_all_addresses_follows_its_route(adapter: Start) {
    set_hosts("10.9.0.1 seed.test\n");
    let node = start(adapter, "0.0.0.0", &["seed.test:7947"]);
    assert!(node.local().address().ip().is_loopback(), "there is no other address");
    ip("address add 10.9.0.1/24 dev lo");
    let seed = Builder::new("10.9.0.1:7947", adapter).insecure().start().expect("a node starts");
    // A source that is the seed's own address would reveal a seed on this host, which has no say.
    for address in ["10.9.0.2:7946", "10.9.0.3:7946"] {
        let address: SocketAddr = address.parse().expect("it is an address");
        ip(&format!("route replace table local local 10.9.0.1 dev lo src {}", address.ip()));
        let id = node.id();
        let is_there = move |member: &Member| *member.address() == address;
        let moved = seed.until(move |node| node.member(&id).is_some_and(is_there));
        assert_eq!(moved.wait_timeout(TIMEOUT), Some(true), "{:?}", node.local());
    }
    stop(&[node, seed]);
    ip("address delete 10.9.0.1/24 dev lo");
}

/// The listeners that need a network of their own: real host names, and mDNS, whose multicast must not reach a LAN.
fn plaintext_is_exposed_only_if_permitted(adapter: Start) {
    set_hosts("10.9.0.1 own.test\n127.0.0.1 both.test\n10.9.0.1 both.test\n");
    ip("address add 10.9.0.1/24 dev lo");
    let bind = |host| Builder::new(host, adapter);
    let listeners: [(&str, &dyn Fn() -> Builder<_>); 6] = [
        ("address", &|| bind("10.9.0.1")),
        ("name", &|| bind("own.test")),
        ("name with loopback", &|| bind("both.test")),
        ("advertised name", &|| bind("127.0.0.1").advertise("own.test")),
        ("mDNS", &|| bind("10.9.0.1").discover()),
        ("mDNS on any port", &|| bind("0.0.0.0:0").discover()),
    ];
    for (name, builder) in listeners {
        let refused = builder().start();
        assert!(matches!(refused, Err(Error::Insecure(_))), "{name}: {refused:?}");
        stop(&[builder().insecure().start().expect(name)]);
    }
    ip("address delete 10.9.0.1/24 dev lo");
}
