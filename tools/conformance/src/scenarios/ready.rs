use std::time::Duration;

use gossip_driver::error::{NotReady};

use crate::Adapter;
use crate::adapter::{name_of, own_address, probeless_config};
use crate::peer::silent;
use crate::wait::{TIMEOUT, done, until};

pub(super) fn node_that_is_its_only_seed_is_ready(adapter: Adapter) {
    let alone = adapter.node(1).start().unwrap();
    alone.bootstrap();
    assert!(alone.is_ready());
    assert_eq!(done(alone.ready(Duration::ZERO)), Ok(()));

    let address = own_address();
    // This shortens the founding delay.
    let config = probeless_config().with(|config| config.join.timeout = Duration::from_secs(1));
    let named = adapter.bind(address).config(config.clone()).cluster("a").seeds([name_of(address)]).start().unwrap();
    assert_eq!(done(named.ready(TIMEOUT)), Ok(()));

    // Only the answer shows that the seed is this node.
    let address = own_address();
    let (_socket, advertised) = silent();
    let node = adapter.bind(address).config(config).advertise(advertised).cluster("a").seeds([address]);
    let node = node.start().unwrap();
    drop(node.join([address]));
    assert_eq!(done(node.ready(TIMEOUT)), Ok(()));
}

pub(super) fn ready_times_out_without_a_member(adapter: Adapter) {
    let (_socket, nobody) = silent();
    let config = probeless_config().with(|config| {
        config.join.timeout = Duration::from_millis(100);
        config.join.reconnect_interval = Duration::from_hours(1);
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
