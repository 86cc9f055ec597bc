use gossip_core::Status;
use gossip_driver::{Error};
use gossip_driver::error::{SeedError};

use crate::Adapter;
use crate::adapter::{id, name_of, own_address, probeless_config, short_join_config};
use crate::peer::silent;
use crate::wait::{TIMEOUT, done, until};

pub(super) fn joined_nodes_know_each_other(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    for node in &nodes {
        assert!(done(node.settled()));
        let mut members = node.members();
        members.sort_by_key(|member| member.id());
        assert_eq!(members.iter().map(|member| member.id()).collect::<Vec<_>>(), [1, 2, 3].map(id));
        assert!(members.iter().all(|member| member.status() == Status::Up));
        let addresses: Vec<_> = nodes.iter().map(|node| node.local_addr()).collect();
        assert_eq!(members.iter().map(|member| *member.address()).collect::<Vec<_>>(), addresses);
        assert!(node.stats().traffic.datagrams_received > 0);
    }
}

pub(super) fn late_seed_is_found(adapter: Adapter) {
    let address = own_address();
    // The seed is a name, which the node resolves repeatedly.
    let seeds = [name_of(address), "no-such-name.invalid:1".to_owned()];
    let early = adapter.node(1).config(short_join_config()).seeds(&seeds).start().unwrap();
    let outcomes = done(early.join(&seeds));
    assert!(outcomes.iter().all(|outcome| outcome.result.is_err()), "{outcomes:?}");

    let late = adapter.bind(address).start().unwrap();
    for node in [&early, &late] {
        until(node, |node| node.live_peer_count() == 1);
    }
}

/// The node stops within the call, on this thread, which races with the driver that has just sent the join.
pub(super) fn seed_hears_leave_during_join(adapter: Adapter) {
    let mut config = probeless_config();
    config.join.timeout = 10 * TIMEOUT;
    for _ in 0..200 {
        let (seed, address) = silent();
        let mut receive = seed.receiver(adapter.network);
        let node = adapter.node(1).config(config.clone()).seeds([address]).start().unwrap();
        // The join, and then the record of the node that has left.
        receive();
        done(node.leave());
        receive();
    }
}

pub(super) fn replaced_seeds_are_joined(adapter: Adapter) {
    let (_socket, nobody) = silent();
    let node = adapter.node(1).seeds([nobody]).start().unwrap();
    let address = own_address();
    let by_name = adapter.bind(address).start().unwrap();
    let by_address = adapter.node(2).start().unwrap();

    let error = node.set_seeds(["127.0.0.1:1", "hello:"]).unwrap_err();
    assert!(matches!(&error, Error::NoPort { name } if name == "hello:"), "{error}");
    node.set_seeds([by_address.local_addr()]).unwrap();
    until(&node, |node| node.live_peer_count() == 1);
    node.set_seeds([name_of(address)]).unwrap();
    for node in [&node, &by_name, &by_address] {
        until(node, |node| node.live_peer_count() == 2);
    }
}

pub(super) fn resolved_name_works_like_address(adapter: Adapter) {
    let address = own_address();
    let first = adapter.bind(name_of(address)).start().unwrap();
    assert_eq!(first.local_addr(), address.into());
    let second = adapter.node(2).start().unwrap();
    let outcomes = done(second.join([name_of(address)]));
    assert!(matches!(outcomes[0].result, Ok(id) if id == first.id()), "{outcomes:?}");
}

pub(super) fn shutdown_ends_join(adapter: Adapter) {
    let (_socket, nobody) = silent();
    let node = adapter.node(1).start().unwrap();
    let joining = node.join([nobody]);
    done(node.shutdown());
    done(node.shutdown());
    let outcomes = done(joining);
    assert!(matches!(outcomes[0].result, Err(SeedError::Stopped)), "{outcomes:?}");
    let after = done(node.join([nobody]));
    assert!(matches!(after[0].result, Err(SeedError::Stopped)), "{after:?}");
    assert!(!done(node.until(|_| false)));
}

pub(super) fn unresolved_name_is_reported(adapter: Adapter) {
    let first = adapter.node(1).start().unwrap();
    let second = adapter.node(2).start().unwrap();
    let seeds = ["no-such-name.invalid:7946".to_owned(), first.local_addr().to_string()];
    let outcomes = done(second.join(&seeds));
    let order: Vec<_> = outcomes.iter().map(|outcome| &outcome.seed).collect();
    assert_eq!(order, [&seeds[0], &seeds[1]]);
    assert!(matches!(outcomes[0].result, Err(SeedError::Resolve(_))), "{outcomes:?}");
    assert!(matches!(outcomes[1].result, Ok(id) if id == first.id()), "{outcomes:?}");
}
