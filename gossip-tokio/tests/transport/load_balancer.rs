//! Joining through a load balancer, which picks a backend for each connection.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::error::NotReadyCause;
use gossip_tokio::files::Snapshot;
use gossip_tokio::members::Epoch;
use gossip_tokio::seal::{Suite, generate_key};
use gossip_tokio::testing::Network;
use gossip_tokio::{Builder, NodeId, Scope};
use tokio::time::{Instant, sleep};

use crate::custom::Custom;
use crate::nodes::{address, node, start_all};
use crate::{TIMEOUT, converge};

const BALANCER: u8 = 100;

/// A backend that does not listen yet.
const STARTING: u8 = 99;

/// The backends of a node's next connections to the load balancer. The last one repeats.
#[derive(Clone)]
struct Backends(Arc<Mutex<VecDeque<u8>>>);

impl Backends {
    fn new(numbers: &[u8]) -> Self {
        Self(Arc::new(Mutex::new(numbers.iter().copied().collect())))
    }

    fn switch_to(&self, number: u8) {
        *self.0.lock().unwrap() = [number].into();
    }

    fn next(&self) -> SocketAddr {
        let mut numbers = self.0.lock().unwrap();
        let next = numbers[0];
        if numbers.len() > 1 {
            numbers.pop_front();
        }
        address(next)
    }

    fn node(&self, network: &Network, number: u8) -> Builder {
        let backends = self.clone();
        let route = move |to| if to == address(BALANCER) { backends.next() } else { to };
        let builder = network.bind(address(number)).cluster("memory").seeds([address(BALANCER)]);
        builder.over(Custom::default().port(network, number, route))
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_first_reaches_itself_is_ready_with_the_keys() {
    for key in [None, Some(generate_key(Suite::default()).unwrap())] {
        let network = Network::new(1);
        let encrypted = |builder: Builder| match key.clone() {
            Some(key) => builder.key_ring(key),
            None => builder,
        };
        let first = encrypted(node(&network, 1)).start().await.unwrap();
        first.bootstrap();
        first.keys().set(Scope::Shared, "limit", "100").unwrap();
        let builder = Backends::new(&[2, 2, STARTING, 2, 1]).node(&network, 2);
        let second = encrypted(builder).start().await.unwrap();
        assert_eq!(second.ready(Duration::from_secs(2)).await, Ok(()));
        assert!(second.keys().get_shared("limit").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn refusing_backends_do_not_use_up_the_tries() {
    let network = Network::new(1);
    let first = node(&network, 1).start().await.unwrap();
    first.bootstrap();
    first.keys().set(Scope::Shared, "limit", "100").unwrap();
    // Only every seventh connection succeeds, and the first five of those lead back to the node.
    let mut numbers = [[2].as_slice(), &[STARTING; 6]].concat().repeat(6);
    numbers.push(1);
    let second = Backends::new(&numbers).node(&network, 2).start().await.unwrap();
    assert!(second.ready(Duration::from_secs(2)).await.is_err());
    assert_eq!(second.why_not_ready(), Some(NotReadyCause::LoadBalancer(address(BALANCER))));
    assert_eq!(second.ready(TIMEOUT).await, Ok(()));
    assert!(second.keys().get_shared("limit").is_some());
}

#[tokio::test(start_paused = true)]
async fn newcomers_that_still_try_backends_do_not_vouch_for_each_other() {
    let network = Network::new(1);
    let first = node(&network, 1).start().await.unwrap();
    first.bootstrap();
    first.keys().set(Scope::Shared, "limit", "100").unwrap();
    let pod = |own, other| {
        Backends::new(&[own, other, STARTING, STARTING, STARTING, other, 1]).node(&network, own)
    };
    for pod in &[pod(2, 3).start().await.unwrap(), pod(3, 2).start().await.unwrap()] {
        assert_eq!(pod.ready(TIMEOUT).await, Ok(()));
        assert!(pod.keys().get_shared("limit").is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn first_pod_is_ready_if_the_load_balancer_is_late() {
    let network = Network::new(1);
    let backends = Backends::new(&[STARTING]);
    let pod = backends.node(&network, 2).start().await.unwrap();
    sleep(Duration::from_secs(20)).await;
    backends.switch_to(2);
    assert_eq!(pod.ready(TIMEOUT).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn stale_saved_peer_does_not_delay_the_other_backends() {
    let network = Network::new(1);
    let first = node(&network, 1).start().await.unwrap();
    first.bootstrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    Snapshot::new(NodeId::from_u128(2), Epoch::default(), vec![address(9)]).save(&file).unwrap();
    let builder = Backends::new(&[2, 1]).node(&network, 2).snapshot(&file);
    let second = builder.start().await.unwrap();
    assert_eq!(second.ready(Duration::from_secs(2)).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn seed_that_is_down_does_not_delay_the_other_backends() {
    let network = Network::new(1);
    let first = node(&network, 1).start().await.unwrap();
    let builder = Backends::new(&[2, 1]).node(&network, 2).seeds([address(BALANCER), address(9)]);
    let began = Instant::now();
    converge(&[first, builder.start().await.unwrap()]).await;
    assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn only_backend_founds_the_cluster_after_the_delay_and_finds_later_ones() {
    let network = Network::new(1);
    let backends = Backends::new(&[2]);
    let began = Instant::now();
    let founder = backends.node(&network, 2).start().await.unwrap();
    assert_eq!(founder.ready(TIMEOUT).await, Ok(()));
    assert!(began.elapsed() < Duration::from_millis(5_200), "{:?}", began.elapsed());

    let other = node(&network, 1).start().await.unwrap();
    sleep(Duration::from_mins(10)).await;
    backends.switch_to(1);
    converge(&[founder, other]).await;
}

#[tokio::test(start_paused = true)]
async fn two_pairs_that_are_pinned_to_each_other_merge() {
    let network = Network::new(1);
    let backends = [2, 1, 4, 3].map(|partner| Backends::new(&[partner]));
    let pod = |number: u8| backends[usize::from(number) - 1].node(&network, number);
    let mut nodes = start_all([pod(1), pod(2)]).await;
    nodes.extend(start_all([pod(3), pod(4)]).await);
    backends[2].switch_to(1);
    converge(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn pairs_merge_even_if_their_first_joins_have_timed_out() {
    let network = Network::new(1);
    let backends = [(); 4].map(|()| Backends::new(&[STARTING]));
    let mut nodes = Vec::new();
    for (number, backends) in (1..).zip(&backends) {
        nodes.push(backends.node(&network, number).start().await.unwrap());
    }
    sleep(Duration::from_secs(20)).await;
    backends.iter().zip([2, 1, 4, 3]).for_each(|(backends, partner)| backends.switch_to(partner));
    sleep(Duration::from_secs(20)).await;
    assert!(nodes.iter().all(|node| node.live_peer_count() == 1));
    backends[2].switch_to(1);
    converge(&nodes).await;
}
