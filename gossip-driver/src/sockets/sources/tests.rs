use std::cell::Cell;
use std::net::Ipv4Addr;

use super::*;

pub(crate) const fn source(ip: [u8; 4]) -> Source {
    let [a, b, c, d] = ip;
    Source { ip: IpAddr::V4(Ipv4Addr::new(a, b, c, d)), interface: 0, is_guess: false }
}

const FIRST: Source = source([192, 0, 2, 1]);
const SECOND: Source = source([192, 0, 2, 2]);
const THIRD: Source = source([192, 0, 2, 3]);

thread_local! {
    /// The source that the system chooses.
    static DEFAULT: Cell<Source> = const { Cell::new(FIRST) };
    static LOOKUPS: Cell<usize> = const { Cell::new(0) };
}

fn sources() -> Sources {
    Sources::new(Instant::now(), |_| {
        LOOKUPS.set(LOOKUPS.get() + 1);
        Some(DEFAULT.get().ip)
    })
}

fn remote(number: usize) -> SocketAddr {
    (Ipv4Addr::from_bits(0x0a00_0000 + number as u32), 7946).into()
}

/// Returns the source of the reply to a call.
fn reply(sources: &mut Sources, number: usize, local: Source) -> Option<Source> {
    sources.arrived(remote(number), local);
    let source = sources.choose(remote(number));
    sources.drained();
    source
}

#[test]
fn source_is_the_address_that_the_peer_last_used() {
    let mut sources = sources();
    assert_eq!(reply(&mut sources, 1, SECOND), Some(SECOND));
    assert_eq!(reply(&mut sources, 2, THIRD), Some(THIRD));
    assert_eq!([1, 2, 3].map(|it| sources.choose(remote(it))), [Some(SECOND), Some(THIRD), None]);
    assert_eq!(reply(&mut sources, 1, THIRD), Some(THIRD));
    assert_eq!(reply(&mut sources, 1, FIRST), None, "the system chooses that one");
}

#[test]
fn scope_id_of_a_remote_address_is_ignored() {
    let mut sources = sources();
    sources.arrived("[fe80::1%3]:7946".parse().unwrap(), SECOND);
    assert_eq!(sources.choose("[fe80::1]:7946".parse().unwrap()), Some(SECOND));
}

#[test]
fn source_follows_a_new_route_while_the_old_address_stays() {
    let mut sources = sources();
    assert_eq!(reply(&mut sources, 1, FIRST), None);
    DEFAULT.set(SECOND);
    for called in [FIRST, SECOND, FIRST, SECOND] {
        assert_eq!(reply(&mut sources, 1, called), None);
    }
    assert_eq!(LOOKUPS.get(), 2);
}

#[test]
fn flood_evicts_no_peer() {
    let mut sources = sources();
    reply(&mut sources, 0, SECOND);
    let flood = 1..3 * MAX_PEERS;
    flood.clone().for_each(|number| sources.arrived(remote(number), THIRD));
    assert_eq!(sources.peers.len(), 1, "the core has ignored it");
    flood.for_each(|number| assert_eq!(reply(&mut sources, number, THIRD), Some(THIRD)));
    assert_eq!((sources.peers.len(), sources.arrivals.0.len()), (MAX_PEERS, MAX_ARRIVALS));
    assert_eq!(LOOKUPS.get(), MAX_PEERS);
    assert_eq!(sources.choose(remote(0)), Some(SECOND));
}

#[test]
fn silent_peer_expires() {
    let mut sources = sources();
    reply(&mut sources, 1, SECOND);
    for expected in [Some(SECOND), None] {
        reply(&mut sources, 2, SECOND);
        sources.expire(sources.next_sweep);
        assert_eq!([1, 2].map(|it| sources.choose(remote(it))), [expected, Some(SECOND)]);
    }
}

#[test]
fn node_keeps_to_its_advertised_address() {
    let mut sources = sources();
    sources.advertise(SECOND.ip);
    assert_eq!(reply(&mut sources, 1, THIRD), Some(THIRD));
    assert_eq!(sources.choose(remote(1)), None, "it held for the reply alone");
    for called in [SECOND, THIRD, FIRST] {
        assert_eq!(reply(&mut sources, 1, called), Some(SECOND));
    }
    sources.advertise(FIRST.ip);
    assert_eq!(sources.choose(remote(1)), None);
}

#[cfg(target_os = "linux")]
#[test]
fn first_datagram_follows_the_advertised_address() {
    let mut sources = sources();
    let alias = source([127, 0, 0, 2]);
    for (advertised, expected) in [(FIRST, None), (alias, Some(alias)), (FIRST, None)] {
        sources.advertise(advertised.ip);
        assert_eq!(sources.choose("127.0.0.9:7946".parse().unwrap()), expected);
        assert_eq!(sources.choose("[::1]:7946".parse().unwrap()), None);
    }
}

const GUESS: Source = Source { is_guess: true, ..SECOND };

/// Returns the sources of a node that advertises [`SECOND`], and has sent from there to peers 1 and 2 on other hosts.
fn guessing() -> Sources {
    let mut sources = sources();
    sources.advertise(SECOND.ip);
    sources.routes.insert(remote(1).ip(), Some(GUESS));
    sources.routes.insert(remote(2).ip(), Some(GUESS));
    sources
}

/// Lets a peer send enough datagrams to the default source for a guess to give way.
fn answer_at_default(sources: &mut Sources, number: usize) {
    for _ in 0..MAX_MISSES {
        reply(sources, number, FIRST);
    }
}

#[test]
fn guess_falls_back_if_only_the_default_source_is_answered() {
    let mut sources = guessing();
    assert_eq!(sources.choose(remote(1)), Some(GUESS));
    assert!(!sources.only_default_works());

    reply(&mut sources, 1, FIRST);
    assert!(sources.only_default_works(), "connections follow at once");
    assert_eq!(sources.choose(remote(1)), Some(GUESS), "the other answer may be under way");

    answer_at_default(&mut sources, 1);
    assert_eq!(sources.choose(remote(1)), None);
    assert_eq!(sources.choose(remote(2)), None, "a new peer needs no trial");
}

#[test]
fn reply_to_the_advertised_address_confirms_the_guess_permanently() {
    let mut sources = guessing();
    answer_at_default(&mut sources, 1);
    reply(&mut sources, 1, SECOND);
    assert_eq!(sources.choose(remote(2)), Some(SECOND));

    answer_at_default(&mut sources, 2);
    assert_eq!(sources.choose(remote(2)), Some(SECOND));
    assert!(!sources.only_default_works());
}

#[test]
fn unknown_senders_and_local_peers_do_not_affect_the_guess() {
    let mut sources = guessing();
    answer_at_default(&mut sources, 3);
    assert!(!sources.only_default_works());

    sources.routes.insert(remote(4).ip(), Some(SECOND));
    sources.arrived(remote(4), SECOND);
    assert_eq!(sources.choose(remote(1)), Some(GUESS));
}

#[test]
fn new_advertised_address_gets_a_new_trial() {
    let mut sources = guessing();
    answer_at_default(&mut sources, 1);
    sources.advertise(THIRD.ip);
    assert!(!sources.only_default_works());
}
