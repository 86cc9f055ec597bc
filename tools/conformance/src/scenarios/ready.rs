use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use gossip_core::Scope;
use gossip_driver::NotReady;

use crate::Adapter;
use crate::adapter::{name_of, own_address, probeless_config};
use crate::peer::silent;
use crate::wait::{TIMEOUT, done, until};

pub(super) fn node_that_is_its_only_seed_is_ready(adapter: Adapter) {
    let alone = adapter.node(1).start().unwrap();
    assert!(alone.is_ready());
    assert_eq!(done(alone.ready(Duration::ZERO)), Ok(()));

    let address = own_address();
    let named = adapter.bind(address).cluster("a").seeds([name_of(address)]).start().unwrap();
    assert_eq!(done(named.ready(TIMEOUT)), Ok(()));

    // Only the answer shows that the seed is this node.
    let (address, (_socket, advertised)) = (own_address(), silent());
    let node = adapter.bind(address).advertise(advertised).cluster("a").seeds([address]);
    let node = node.start().unwrap();
    drop(node.join([address]));
    assert_eq!(done(node.ready(TIMEOUT)), Ok(()));
}

pub(super) fn ready_has_all_keys_beside_busy_writers(adapter: Adapter) {
    let mut nodes = adapter.cluster(3);
    for number in 0..500 {
        nodes[0].keys().set(Scope::Shared, format!("old/{number}"), [7; 200]).unwrap();
    }
    nodes.push(adapter.node(4).seeds([nodes[0].local_addr()]).start().unwrap());
    let (joiner, is_over) = (&nodes[3], AtomicBool::new(false));
    let (ready, keys) = thread::scope(|scope| {
        scope.spawn(|| {
            for step in (0_u64..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                for node in &nodes {
                    node.keys().set(Scope::Own, "load", step.to_le_bytes()).unwrap();
                }
                thread::yield_now();
            }
        });
        let outcome = (joiner.ready(TIMEOUT).wait_timeout(2 * TIMEOUT), joiner.keys().all());
        is_over.store(true, Ordering::Relaxed);
        outcome
    });
    assert_eq!(ready, Some(Ok(())));
    assert_eq!(keys.iter().filter(|key| key.owner.is_none()).count(), 500);
    assert!(joiner.is_ready() && joiner.live_peer_count() == 3);
}

pub(super) fn ready_times_out_without_a_member(adapter: Adapter) {
    let (_socket, nobody) = silent();
    let config = probeless_config().with(|config| {
        config.join.timeout = Duration::from_millis(100);
        config.join.reconnect_interval = Duration::from_secs(3_600);
    });
    let node = adapter.node(1).config(config).cluster("a").seeds([nobody]).start().unwrap();
    until(&node, |node| node.is_settled());
    assert_eq!(done(node.ready(Duration::from_millis(200))), Err(NotReady::NoMember));
    assert!(!node.is_ready());

    let waiting = node.ready(Duration::MAX);
    done(node.shutdown());
    assert_eq!(done(waiting), Err(NotReady::Stopped));
    assert_eq!(done(node.ready(Duration::MAX)), Err(NotReady::Stopped));
}
