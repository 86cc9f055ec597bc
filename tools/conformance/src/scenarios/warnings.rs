use gossip_driver::{Event, Warning};
use gossip_driver::events::{LocalEvent};
use tracing::Level;

use crate::Adapter;
use crate::adapter::{epoch, fast_detection_config, own_id};
use crate::logs::Log;
use crate::peer::{Sender, silent};
use crate::ports::with_own_port;
use crate::wait::{done, event, joins, warning};

pub(super) fn accused_node_is_warned_once(adapter: Adapter) {
    let nodes = adapter.cluster_with(3, fast_detection_config());
    let id = own_id();
    let log = Log::of(id);
    // The others send to an address at which this node is not.
    let (_socket, elsewhere) = silent();
    let node = adapter
        .node(4)
        .id(id)
        .config(fast_detection_config())
        .advertise(elsewhere)
        .start()
        .unwrap();
    let mut events = node.events();
    joins(&node, &nodes[0]);
    let heard = [(); 3].map(|()| {
        event(&mut events, |event| match event {
            Event::Local(LocalEvent::Accused { dead }) => Some(dead),
            _ => None,
        })
    });
    // The first suspicion is a warning, and so is being marked as dead.
    for dead in [heard[0], heard.contains(&true)] {
        let status = if dead { "dead" } else { "suspect" };
        let line =
            log.has_once(Level::WARN, &format!("other members marked this node as {status}"));
        assert!(line.contains(&format!("advertised={elsewhere}")), "{line}");
    }
}

/// The version is in the upper half of the first byte.
const DATAGRAM: [u8; 32] = [0x70; 32];

pub(super) fn other_version_is_warned_of_once(adapter: Adapter) {
    let id = own_id();
    let log = Log::of(id);
    let node = adapter.node(1).id(id).start().unwrap();
    let mut events = node.events();
    let sources = [(); 2].map(|()| Sender::new(adapter.network, node.local_addr()));
    for _ in 0..3 {
        sources[0].send(&DATAGRAM);
    }
    for source in &sources {
        source.send(&DATAGRAM);
        let from = source.address;
        assert_eq!(warning(&mut events), Warning::OtherVersion { from, version: 7 });
        log.has_once(Level::WARN, &format!("packets from {from}: unsupported protocol version 7"));
    }
    assert!(done(node.until(|node| node.stats().rejected.version == 5)));
    assert_eq!(events.try_next(), None);
}

pub(super) fn start_is_logged_once(adapter: Adapter) {
    let id = own_id();
    let log = Log::of(id);
    let (_socket, nobody) = silent();
    let node =
        adapter.bind(with_own_port("0.0.0.0")).insecure().id(id).epoch(epoch(7)).advertise("127.0.0.1:0");
    let node = node.cluster("named").seeds([nobody]).start().unwrap();
    done(node.shutdown());
    let line = log.has_once(Level::INFO, "started");
    let bound = node.local_addr();
    let advertised = *node.local().address();
    let fields = format!(
        r#"started epoch=7 bound={bound} advertised={advertised} cluster="named" seeds=["{nobody}"] seal=plain"#
    );
    assert_eq!(line, fields);
    log.has_no_warning();
}

const NAME: &str = "no-such-name.invalid:7946";

pub(super) fn unresolved_name_is_warned_of_once(adapter: Adapter) {
    let id = own_id();
    let log = Log::of(id);
    let node = adapter.node(1).id(id).cluster("a").seeds([NAME]).start().unwrap();
    let mut events = node.events();
    let reported = warning(&mut events);
    assert!(matches!(&reported, Warning::Unresolved { seed, .. } if seed == NAME), "{reported:?}");
    for _ in 0..2 {
        assert!(done(node.join([NAME]))[0].result.is_err());
    }
    let line = log.has_once(Level::WARN, "cannot resolve seed");
    assert!(line.contains(&format!("seed `{NAME}`")), "{line}");
}
