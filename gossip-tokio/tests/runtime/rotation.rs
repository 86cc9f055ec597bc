//! An encrypted cluster on real sockets rotates its key under traffic, while a node sleeps and another crashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};

use gossip_tokio::seal::generate_key;
use gossip_tokio::{
    Config, Event, Events, Gossip, MemberEvent, Node, NodeId, Scope, SealKey, Subscription, Suite,
    TopicUpdate, Update,
};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::interval;

const NODES: usize = 20;
const SLEEPER: usize = 7;
const VICTIM: usize = 8;

/// Time between two messages of a node.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);

/// Time limit of a wait, far longer than a busy machine needs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Longer than a busy machine stalls a healthy node.
const SUSPICION_TIMEOUT: Duration = Duration::from_secs(4);

/// The topic of the messages, and the key that counts those of a node.
const TOPIC: &str = "news";

/// Nodes that talk all the time, and all that they receive.
struct Cluster {
    nodes: Vec<Gossip>,
    events: Vec<Events>,
    subscriptions: Vec<Subscription>,
    publishers: Vec<JoinHandle<u64>>,
    is_quiet: Arc<AtomicBool>,
    runtime: Runtime,
    /// The runtime of the sleeper alone, with one thread.
    bed: Runtime,
}

impl Cluster {
    fn start(key: &SealKey) -> Self {
        let runtime = Runtime::new().unwrap();
        let bed = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let home = |index| if index == SLEEPER { &bed } else { &runtime };
        let config =
            Config::lan().with(|config| config.detector.suspicion_timeout = SUSPICION_TIMEOUT);
        let mut nodes = Vec::<Gossip>::new();
        for index in 0..NODES {
            let seeds = nodes.first().map(|node| node.local_addr().to_string());
            let builder = gossip_tokio::bind("127.0.0.1:0").cluster("orders").seeds(seeds);
            let builder = builder.config(config.clone()).key_ring(key.clone());
            let started = home(index).block_on(builder.start());
            nodes.push(started.unwrap());
        }
        until(&nodes, |node| node.live_peer_count() == NODES - 1);
        let events = nodes.iter().map(|node| node.events_with_capacity(1 << 20)).collect();
        let subscriptions = nodes.iter().map(|node| node.topic(TOPIC).subscribe()).collect();
        let is_quiet = Arc::new(AtomicBool::new(false));
        let publish_loop =
            |index| publish_loop(Gossip::clone(&nodes[index]), Arc::clone(&is_quiet));
        let publishers = (0..NODES).map(|index| home(index).spawn(publish_loop(index))).collect();
        Self { nodes, events, subscriptions, publishers, is_quiet, runtime, bed }
    }

    fn without(&self, absent: &[usize]) -> Vec<Gossip> {
        let present = (0..NODES).filter(|index| !absent.contains(index));
        present.map(|index| self.nodes[index].clone()).collect()
    }

    /// Stops all that runs on the sleeper's runtime, until the sender is dropped.
    fn sleep(&self) -> Sender<()> {
        let (wake, woken) = mpsc::channel();
        self.bed.spawn(async move { woken.recv() });
        wake
    }

    /// Ends the traffic. Checks that all nodes but the victim have all messages and keys, and that they held
    /// nobody dead but the victim and the sleeper.
    fn check(self) {
        self.is_quiet.store(true, Ordering::Relaxed);
        let counts = self
            .publishers
            .into_iter()
            .map(|publish_loop| self.runtime.block_on(publish_loop).unwrap());
        let ids: Vec<_> = self.nodes.iter().map(Gossip::id).collect();
        let mut published: BTreeMap<_, _> = ids.iter().copied().zip(counts).collect();
        // The last message of the victim may have died with it.
        published.remove(&ids[VICTIM]);
        println!("{} messages to each", published.values().sum::<u64>());
        for (index, (subscription, events)) in
            self.subscriptions.into_iter().zip(self.events).enumerate()
        {
            if index != VICTIM {
                read(subscription, &published);
                let lost = failed(events);
                assert!(lost.iter().all(|id| [ids[SLEEPER], ids[VICTIM]].contains(id)), "{lost:?}");
            }
        }
        let is_counted = move |node: &Node| {
            published.iter().all(|(id, count)| {
                let key = node.keys().get(id, TOPIC.as_bytes());
                key.is_some_and(|key| *key.value == count.to_be_bytes())
            })
        };
        until(&[self.nodes[0].clone(), self.nodes[SLEEPER].clone()], is_counted);
    }
}

/// Waits until a condition holds on each node.
#[track_caller]
fn until(nodes: &[Gossip], condition: impl Fn(&Node) -> bool + Clone + Send + 'static) {
    for node in nodes {
        let holds = node.until(condition.clone()).wait_timeout(TIMEOUT);
        assert_eq!(holds, Some(true), "it takes too long");
    }
}

/// Publishes numbers and counts them in a key, until it is time to be quiet or the node stops. Returns the
/// count.
async fn publish_loop(node: Gossip, is_quiet: Arc<AtomicBool>) -> u64 {
    let topic = node.topic(TOPIC);
    let mut pace = interval(PUBLISH_INTERVAL);
    let mut count = 0u64;
    while !is_quiet.load(Ordering::Relaxed) && topic.publish(count.to_be_bytes()).await.is_ok() {
        count += 1;
        let _ = node.keys().set(Scope::Own, TOPIC, count.to_be_bytes());
        pace.tick().await;
    }
    count
}

/// Reads messages until all of these numbers have come. Each comes once and in its turn.
fn read(mut subscription: Subscription, published: &BTreeMap<NodeId, u64>) {
    let mut heard = BTreeMap::<_, u64>::new();
    while published.iter().any(|(origin, count)| heard.get(origin) != Some(count)) {
        match subscription.wait_timeout(TIMEOUT) {
            Some(TopicUpdate::Message(message)) => {
                let count = heard.entry(message.origin).or_default();
                assert_eq!(*message.payload, count.to_be_bytes());
                *count += 1;
            }
            other => panic!("{other:?} after {heard:?}"),
        }
    }
}

/// Returns the members that a node held dead.
fn failed(mut events: Events) -> Vec<NodeId> {
    let updates = std::iter::from_fn(|| events.try_next());
    let failed = updates.filter_map(|update| match update {
        Update::Event(Event::Member(MemberEvent::Failed { member, .. })) => Some(member.id()),
        Update::Lagged { lost } => panic!("{lost} events lost"),
        _ => None,
    });
    failed.collect()
}

#[test]
fn rotation_under_traffic_loses_nothing() {
    let [old, new] = [(); 2].map(|()| generate_key(Suite::default()).unwrap());
    let before = old.id();
    let after = new.id();
    let cluster = Cluster::start(&old);
    let nodes = &cluster.nodes;
    nodes.iter().for_each(|node| node.seal().add(new.clone()).unwrap());
    until(nodes, move |node| {
        let keys = node.seal_keys();
        keys.iter().any(|status| status.key.id() == after && status.missing.is_empty())
    });

    let wake = cluster.sleep();
    for (index, node) in nodes.iter().enumerate().filter(|(index, _)| *index != SLEEPER) {
        node.seal().promote(after).unwrap();
        if index == VICTIM {
            node.shutdown().wait_timeout(TIMEOUT).expect("it stops");
        }
    }
    let all_gone = |node: &Node| node.live_peer_count() == NODES - 3;
    until(&cluster.without(&[SLEEPER, VICTIM]), all_gone);

    drop(wake);
    let begin = Instant::now();
    let present = cluster.without(&[VICTIM]);
    until(&present, |node| node.live_peer_count() == NODES - 2);
    println!("the sleeper is back after {:?}", begin.elapsed());

    nodes[SLEEPER].seal().promote(after).unwrap();
    present.iter().for_each(|node| node.seal().remove(before).unwrap());
    cluster.check();
}
