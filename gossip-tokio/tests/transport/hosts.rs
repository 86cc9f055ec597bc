//! Nodes with UDP, paused processes and hosts without power on the in-memory network.

use std::time::Duration;

use gossip_tokio::error::TransportError;
use gossip_tokio::testing::Network;
use gossip_tokio::{Builder, Config, Error, Scope, Transport, UdpMode, Update, Warning};
use tokio::time::{Instant, sleep, timeout};

use crate::nodes::{address, node, start_all, udp_cluster, udp_node};
use crate::options::error;
use crate::{TIMEOUT, converge, done, warning};

const SECOND: Duration = Duration::from_secs(1);

/// The builders of nodes with streams alone, and with UDP.
const KINDS: [fn(&Network, u8) -> Builder; 2] = [node, udp_node];

#[tokio::test(start_paused = true)]
async fn udp_node_opens_connections_only_for_requests() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 3).await;
    sleep(20 * SECOND).await;
    assert_eq!(network.open_connections(), 0);
    let _inbox = nodes[1].events();
    for _ in 0..3 {
        nodes[0].send_reliable(nodes[1].id(), "entry", TIMEOUT).await.unwrap();
    }
    assert_eq!(network.open_connections(), 1);
}

#[tokio::test(start_paused = true)]
async fn udp_node_without_requests_refuses_connections_but_has_its_address() {
    let network = Network::new(1);
    let config = Config::lan().with(|config| config.requests.enabled = false);
    let _nodes = start_all([1, 2].map(|it| udp_node(&network, it).config(config.clone()))).await;
    let refused = network.listen(address(3)).unwrap().connect(address(1)).await.unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    assert!(matches!(udp_node(&network, 1).start().await, Err(Error::Bind { .. })));
}

#[tokio::test(start_paused = true)]
async fn udp_node_cannot_turn_udp_off() {
    let builder = udp_node(&Network::new(1), 1).udp(UdpMode::Off);
    assert_eq!(error(builder).await, TransportError::Missing);
}

#[tokio::test(start_paused = true)]
async fn udp_node_probes_a_silent_seed_in_memory() {
    let network = Network::new(1);
    let _seed = udp_node(&network, 1).cluster("other").start().await.unwrap();
    let node = udp_node(&network, 2).start().await.unwrap();
    let warning = warning(&mut node.events()).await;
    assert!(warning.to_string().contains("cluster name"), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn udp_node_is_not_warned_about_datagram_streams() {
    let network = Network::new(1);
    // It serves the probe, but hears no datagram.
    let _seed = node(&network, 1).start().await.unwrap();
    let node = udp_node(&network, 2).start().await.unwrap();
    let warning = warning(&mut node.events()).await;
    assert!(matches!(warning, Warning::NoSeed { .. }), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn paused_process_does_nothing_and_survives_because_its_host_accepts_connections() {
    for kind in KINDS {
        let network = Network::new(1);
        let nodes = start_all((1..=4).map(|number| kind(&network, number))).await;
        let mut events = nodes[0].events();
        let _inbox = nodes[1].events();
        sleep(20 * SECOND).await;
        nodes[0].send_reliable(nodes[1].id(), "opens the connection", TIMEOUT).await.unwrap();

        network.pause(address(2));
        let begin = Instant::now();
        let stats = nodes[1].stats();
        let task = network.spawn(address(2), async move { begin.elapsed() });
        let send = nodes[0].send_reliable(nodes[1].id(), "waits", TIMEOUT);
        sleep(4 * SECOND).await;
        assert_eq!(nodes[1].stats(), stats);

        network.resume(address(2));
        assert_eq!(task.await.unwrap(), 4 * SECOND);
        assert_eq!(send.await, Ok(()));
        sleep(20 * SECOND).await;
        let updates: Vec<Update> = std::iter::from_fn(|| events.try_next()).collect();
        assert!(!updates.iter().any(|it| it.to_string().contains("failed")), "{updates:?}");
        assert_eq!(nodes[1].stats().traffic.pauses, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn host_without_power_is_silent_until_a_node_starts_on_it() {
    for kind in KINDS {
        let network = Network::new(1);
        let mut nodes = start_all((1..=3).map(|number| kind(&network, number))).await;
        let task = network.spawn(address(2), sleep(TIMEOUT));
        network.pause(address(3));
        network.power_off(address(2));
        network.power_off(address(3));
        assert!(task.await.unwrap_err().is_cancelled());
        done(nodes[1].stopped()).await;
        done(nodes[2].stopped()).await;
        // A lone survivor would drop peers whose hosts refuse connections.
        assert!(timeout(TIMEOUT, nodes[0].until(|node| node.live_peer_count() < 2)).await.is_err());

        for number in [2, 3] {
            let index = usize::from(number) - 1;
            nodes[index] = kind(&network, number).id(nodes[index].id()).start().await.unwrap();
        }
        converge(&nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn power_loss_keeps_only_the_keys_that_were_saved() {
    for kind in KINDS {
        let folder = tempfile::tempdir().unwrap();
        let network = Network::new(1);
        let start = || kind(&network, 1).keys_file(folder.path().join("keys")).start();
        let before = start().await.unwrap();
        before.keys().set(Scope::Shared, "saved", "1").unwrap();
        sleep(6 * SECOND).await;
        before.keys().set(Scope::Shared, "unsaved", "1").unwrap();
        network.power_off(address(1));
        before.stopped().await;

        let after = start().await.unwrap();
        assert_eq!(Vec::from_iter(after.keys().all().into_iter().map(|it| it.key)), [b"saved"]);
        network.power_off(address(1));
        assert!(start().await.is_ok(), "the address is free at once");
    }
}
