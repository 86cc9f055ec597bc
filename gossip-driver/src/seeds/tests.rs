use gossip_core::{Epoch, Local, NodeId};

use super::*;

const PERIOD: Duration = Config::lan().join.reconnect_interval;

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

/// Returns a ready node at 10.0.0.1 that knows no other member.
fn node() -> Node {
    let mut node = unready_node();
    node.bootstrap(Instant::ORIGIN);
    node
}

fn unready_node() -> Node {
    let local = Local::new(NodeId::from_u128(1), Epoch::default(), address("10.0.0.1:1"));
    Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap()
}

/// Returns a configuration that retains departed members for one interval, and in which a seed
/// never answers too late for these tests.
fn config() -> Config {
    Config::lan().with(|config| {
        config.members.retention = PERIOD;
        config.join.timeout = 1_000 * PERIOD;
    })
}

fn seeds(names: &[&str]) -> Seeds {
    let names = names.iter().map(ToString::to_string).collect();
    Seeds::new(Instant::ORIGIN, names, Vec::new(), &config())
}

#[test]
fn addresses_are_never_resolved() {
    let seeds = seeds(&["10.0.0.2:1", "[::ffff:10.0.0.3]:1"]);
    let known: Vec<_> = seeds.addresses().collect();
    assert_eq!(known, [address("10.0.0.2:1"), address("10.0.0.3:1")]);
    assert_eq!(seeds.deadline(), None);
}

/// Lets the node meet a live member at this address.
fn meet(node: &mut Node, at: &str) {
    let id = NodeId::from_u128(u128::from(address(at).port()));
    let local = Local::new(id, Epoch::default(), address(at));
    let mut peer = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    peer.join(Instant::ORIGIN, [address("10.0.0.1:1")]);
    let mut buf = [0; 2_000];
    let len = peer.poll_transmit(Instant::ORIGIN, &mut buf).unwrap().bytes.len();
    node.handle_datagram(Instant::ORIGIN, &address(at), &mut buf[..len]).unwrap();
}

/// Resolves `name` to these addresses. Returns the fresh ones.
fn found(seeds: &mut Seeds, node: &Node, name: &str, addresses: &[&str]) -> Vec<SocketAddr> {
    let addresses = addresses.iter().map(|text| address(text)).collect();
    seeds.resolved(Instant::ORIGIN, node, name, Ok(addresses))
}

/// Returns the intervals, of the first `count`, at which `name` is to be resolved. Each
/// resolution shows these addresses.
fn intervals(
    seeds: &mut Seeds,
    node: &Node,
    count: u32,
    name: &str,
    addresses: &[&str],
) -> Vec<u32> {
    let resolved = |&number: &u32| {
        let now = Instant::ORIGIN + number * PERIOD;
        assert!(seeds.deadline().is_some_and(|deadline| deadline <= now));
        let names = seeds.take_names(now, node);
        assert!(seeds.deadline() == Some(now + PERIOD), "once per interval");
        let due = names.iter().any(|due| due == name);
        if due {
            let addresses = addresses.iter().map(|text| address(text)).collect();
            seeds.resolved(now, node, name, Ok(addresses));
        }
        due
    };
    (0..count).filter(resolved).collect()
}

#[test]
fn absent_names_are_resolved_again() {
    let (mut seeds, node) = (seeds(&["10.0.0.2:1", "a:1", "a:1"]), node());
    assert_eq!(seeds.take_names(Instant::ORIGIN, &node), ["a:1"]);
    let next = Instant::ORIGIN + PERIOD;
    assert_eq!(seeds.deadline(), Some(next));
    assert_eq!(seeds.take_names(next, &node), [""; 0], "not again while it is being done");
    let fresh = found(&mut seeds, &node, "a:1", &["10.0.0.3:1"]);
    assert_eq!(fresh, [address("10.0.0.3:1")]);
    assert_eq!(seeds.addresses().count(), 2);

    assert_eq!(seeds.take_names(next, &node), [""; 0]);
    let next = next + PERIOD;
    assert_eq!(seeds.take_names(next, &node), ["a:1"]);
    let lost = Err(io::Error::other("no answer"));
    assert_eq!(seeds.resolved(next, &node, "a:1", lost), []);
    assert_eq!(seeds.addresses().count(), 2, "the former address is kept");
    assert_eq!(seeds.take_names(next + PERIOD, &node), ["a:1"]);
}

#[test]
fn early_addresses_count_before_the_resolution_ends() {
    let (mut seeds, node) = (seeds(&["_a._b"]), node());
    let [first, second] = ["10.0.0.2:1", "10.0.0.3:1"];
    seeds.take_names(Instant::ORIGIN, &node);
    assert_eq!(seeds.add_addresses("_a._b", &[address(first)]), [address(first)]);
    assert!(seeds.is_joining(), "other hosts are pending");
    assert_eq!(seeds.take_names(Instant::ORIGIN + PERIOD, &node), [""; 0]);
    assert_eq!(found(&mut seeds, &node, "_a._b", &[first, second]), [address(second)]);
    assert_eq!(seeds.add_addresses("_a._b", &[address(first)]), []);
    assert_eq!(seeds.addresses().count(), 2, "a refresh drops nothing before it ends");
}

#[test]
fn replacing_seeds_keeps_resolved_addresses() {
    let (mut seeds, node) = (seeds(&["10.0.0.2:1", "a:1", "b:1"]), node());
    seeds.take_names(Instant::ORIGIN, &node);
    found(&mut seeds, &node, "a:1", &["10.0.0.3:1"]);
    found(&mut seeds, &node, "b:1", &["10.0.0.4:1"]);
    let names = ["c:1", "a:1", "10.0.0.2:1", "10.0.0.5:1", "c:1"].map(str::to_owned);
    assert_eq!(seeds.replace(Instant::ORIGIN, names.into()), [address("10.0.0.5:1")]);
    let known: Vec<_> = seeds.addresses().collect();
    assert_eq!(known, ["10.0.0.3:1", "10.0.0.2:1", "10.0.0.5:1"].map(address));
    assert_eq!(seeds.deadline(), Some(Instant::ORIGIN));
    assert_eq!(seeds.take_names(Instant::ORIGIN, &node), ["c:1", "a:1"]);
    assert_eq!(found(&mut seeds, &node, "b:1", &["10.0.0.6:1"]), [], "b is no seed any more");
    assert_eq!(seeds.replace(Instant::ORIGIN, Vec::new()), []);
    assert_eq!((seeds.addresses().count(), seeds.deadline()), (0, None));
}

#[test]
fn replacing_seeds_delays_no_lookup() {
    let (mut seeds, node) = (seeds(&["10.0.0.2:1", "a:1"]), node());
    assert_eq!(seeds.take_names(Instant::ORIGIN, &node), ["a:1"]);
    assert_eq!(seeds.replace(Instant::ORIGIN, vec!["a:1".to_owned()]), []);
    assert_eq!(seeds.deadline(), Some(Instant::ORIGIN + PERIOD), "a thread resolves the name");
    let lost = Err(io::Error::other("no answer"));
    seeds.resolved(Instant::ORIGIN, &node, "a:1", lost);
    seeds.replace(Instant::ORIGIN, vec!["a:1".to_owned()]);
    assert_eq!(seeds.take_names(Instant::ORIGIN + PERIOD, &node), ["a:1"]);
}

#[test]
fn own_address_does_not_count_as_a_live_member() {
    let (mut seeds, node) = (seeds(&["all:1"]), node());
    let times = intervals(&mut seeds, &node, 3, "all:1", &["10.0.0.1:1"]);
    assert_eq!(times, [0, 1, 2]);
    let fresh = found(&mut seeds, &node, "all:1", &["10.0.0.1:1", "10.0.0.2:1"]);
    assert_eq!(fresh, [address("10.0.0.2:1")]);
}

#[test]
fn name_of_live_member_is_rarely_resolved() {
    let (mut seeds, mut node) = (seeds(&["all:1"]), node());
    meet(&mut node, "10.0.0.2:2");
    let shown = ["10.0.0.1:1", "10.0.0.2:2"];
    let times = intervals(&mut seeds, &node, 3 * REFRESH_INTERVALS, "all:1", &shown);
    assert_eq!(times, [0, REFRESH_INTERVALS, 2 * REFRESH_INTERVALS]);
}

#[test]
fn name_that_moves_is_followed() {
    let (mut seeds, mut node) = (seeds(&["one:1"]), node());
    meet(&mut node, "10.0.0.2:2");
    assert_eq!(found(&mut seeds, &node, "one:1", &["10.0.0.2:2"]), []);
    assert_eq!(
        found(&mut seeds, &node, "one:1", &["10.0.0.3:3"]),
        [address("10.0.0.3:3")],
        "no live member is there"
    );
    assert_eq!(seeds.addresses().collect::<Vec<_>>(), [address("10.0.0.3:3")]);
    // The member at the former address says nothing about the new one.
    let times = intervals(&mut seeds, &node, 3, "one:1", &["10.0.0.3:3"]);
    assert_eq!(times, [0, 1, 2]);
    assert_eq!(found(&mut seeds, &node, "one:1", &["10.0.0.3:3"]), [], "it is known");
}

#[test]
fn node_without_peers_resolves_all_names() {
    let (mut seeds, mut node) = (seeds(&["a:1", "b:1"]), node());
    meet(&mut node, "10.0.0.2:2");
    seeds.take_names(Instant::ORIGIN, &node);
    for name in ["a:1", "b:1"] {
        found(&mut seeds, &node, name, &["10.0.0.2:2"]);
    }
    let next = Instant::ORIGIN + PERIOD;
    assert_eq!(seeds.take_names(next, &node), [""; 0]);
    let alone = self::node();
    assert_eq!(seeds.take_names(next + PERIOD, &alone), ["a:1", "b:1"]);
}

#[test]
fn restored_members_serve_as_seeds_temporarily() {
    let restored = vec![address("10.0.0.4:1")];
    let names = vec!["10.0.0.2:1".to_owned()];
    let mut seeds = Seeds::new(Instant::ORIGIN, names, restored, &config());
    assert_eq!(seeds.addresses().count(), 2);
    assert!(!seeds.expire(Instant::ORIGIN, false));
    assert!(!seeds.expire(Instant::ORIGIN + PERIOD, true), "there is nobody else");
    let end = seeds.deadline().unwrap();
    assert_eq!(end, Instant::ORIGIN + PERIOD + PERIOD);
    assert!(seeds.expire(end, false));
    assert_eq!(seeds.addresses().collect::<Vec<_>>(), [address("10.0.0.2:1")]);
    assert_eq!((seeds.deadline(), seeds.expire(end, false)), (None, false));
}

#[test]
fn names_are_resolved_each_second_until_the_node_is_ready_and_then_while_they_are_lost() {
    let (mut seeds, mut ready) = (seeds(&["a:1"]), node());
    meet(&mut ready, "10.0.0.2:2");
    let mut lookups = |second, node: &Node, lost: &[&str]| {
        let now = Instant::ORIGIN + Duration::from_secs(second);
        seeds.hasten(now, &Vec::from_iter(lost.iter().map(|it| address(it))));
        let names = seeds.take_names(now, node);
        found(&mut seeds, node, "a:1", &["10.0.0.2:2"]);
        names.len()
    };
    assert_eq!([0, 1, 2].map(|second| lookups(second, &unready_node(), &[])), [1; 3]);
    assert_eq!(lookups(3, &ready, &[]), 0);
    assert_eq!(lookups(4, &ready, &["10.0.0.2:2"]), 1);
    assert_eq!(lookups(5, &ready, &["10.0.0.9:2"]), 0, "another seed is lost");
}

#[test]
fn lost_name_is_resolved_without_one_that_leads_to_this_node() {
    let (mut seeds, mut node) = (seeds(&["own:1", "lost:1"]), node());
    meet(&mut node, "10.0.0.2:2");
    assert_eq!(seeds.take_names(Instant::ORIGIN, &node).len(), 2);
    found(&mut seeds, &node, "own:1", &[&node.local().address().to_string()]);
    found(&mut seeds, &node, "lost:1", &["10.0.0.9:2"]);
    let now = Instant::ORIGIN + Duration::from_secs(1);
    seeds.hasten(now, &[address("10.0.0.9:2")]);
    assert_eq!(seeds.deadline(), Some(now));
    assert_eq!(seeds.take_names(now, &node), ["lost:1"]);
}

#[test]
fn each_call_makes_an_unresolved_name_due_once() {
    let (mut seeds, mut node) = (seeds(&["a:1"]), node());
    meet(&mut node, "10.0.0.2:2");
    node.expect_seeds(true);
    assert!(!seeds.follow_calls(Instant::ORIGIN, &mut node));
    let now = node.poll_timeout().unwrap();
    node.handle_timeout(now);
    assert_eq!([(); 2].map(|()| seeds.follow_calls(now, &mut node)), [true, false]);
}

#[test]
fn nodes_that_start_together_spread_their_lookups_over_the_period() {
    let period = Duration::from_secs(10);
    let mut seconds = HashSet::new();
    for id in (0..80).map(|number| NodeId::from_name(&format!("node-{number}"))) {
        let first = until_turn(Instant::ORIGIN, id, period);
        assert_eq!(until_turn(Instant::ORIGIN + first, id, period), period);
        seconds.insert(first.as_secs());
    }
    assert_eq!(seconds.len(), 10);
}
