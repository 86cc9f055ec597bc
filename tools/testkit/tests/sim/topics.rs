//! Messages to all members: order, gaps and idle traffic.

use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use gossip_sim::{App, Cx, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn topic() -> Topic {
    Topic::new("deploy")
}

/// A node that notes the numbers of messages and gaps.
#[derive(Default)]
struct Reader {
    messages: Vec<u64>,
    gaps: Vec<(u64, u64)>,
}

impl App for Reader {
    fn on_event(&mut self, _: &mut Cx<'_>, event: &Event<u32>) {
        match *event {
            Event::Topic(TopicEvent::Published { sequence, .. }) => self.messages.push(sequence),
            Event::Topic(TopicEvent::Gap { first, last, .. }) => self.gaps.push((first, last)),
            _ => {}
        }
    }
}

/// Returns a cluster of readers that all know each other. The simulator checks the order of messages.
fn readers(nodes: usize, seed: u64, config: &Config) -> Sim {
    let mut sim = Sim::with_apps(nodes, SimConfig::new(seed), config, |cx| {
        cx.subscribe(topic());
        Reader::default()
    });
    sim.check_order(topic());
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(60 * SECOND);
    sim
}

fn publish(sim: &mut Sim, node: usize) -> u64 {
    publish_bytes(sim, node, 3)
}

fn publish_bytes(sim: &mut Sim, node: usize, len: usize) -> u64 {
    let payload = vec![7; len];
    sim.call(node, |_: &mut Reader, cx| cx.publish(topic(), &payload, Order::Fifo).unwrap())
}

fn reader(sim: &Sim, node: usize) -> &Reader {
    sim.app(node).unwrap()
}

#[test]
fn messages_arrive_in_order_despite_loss_duplication_and_reordering() {
    const MESSAGES: u64 = 500;
    let mut sim = readers(40, 1, &Config::lan());
    let reorder_delay = Duration::from_millis(50);
    let bad = Network { duplicate: 0.1, reorder: 0.2, reorder_delay, ..Network::lan().loss(0.2) };
    sim.set_network(bad);
    for _ in 0..MESSAGES {
        publish(&mut sim, 0);
        sim.run_for(Duration::from_millis(10));
    }
    sim.run_for(5 * SECOND);
    let all: Vec<u64> = (1..=MESSAGES).collect();
    for (node, reader) in sim.apps::<Reader>() {
        assert_eq!((&reader.messages, &reader.gaps), (&all, &vec![]), "node {node}");
    }
}

#[test]
fn absence_beyond_the_window_is_one_gap() {
    let config = Config::lan().with(|config| config.broadcast.window = 5 * SECOND);
    let mut sim = readers(20, 2, &config);
    let before = publish(&mut sim, 0);
    sim.run_for(SECOND);
    sim.cut(|from, to| from == 7 || to == 7);
    // A fragmented message also counts once.
    for number in 0..40 {
        publish_bytes(&mut sim, 0, 1 + number % 3 * 4_000);
        sim.run_for(SECOND / 2);
    }
    sim.heal();
    sim.run_for(30 * SECOND);
    let after = publish(&mut sim, 0);
    sim.run_for(5 * SECOND);
    let Reader { messages, gaps } = reader(&sim, 7);
    let (first, last) = gaps[0];
    assert_eq!((gaps.len(), first), (1, before + 1), "{gaps:?}");
    let expected: Vec<u64> = [before].into_iter().chain(last + 1..=after).collect();
    assert_eq!(*messages, expected);
    assert_eq!(reader(&sim, 8).gaps, []);
}

#[test]
fn idle_topics_send_only_rare_sums_of_heads_after_the_window() {
    let mut sim = readers(20, 3, &Config::lan());
    for node in 0..20 {
        publish(&mut sim, node);
    }
    let sent = |sim: &Sim| {
        let mut sent = 0;
        for node in sim.present() {
            sim.node(node).stats().sent.broadcast.each(|_, messages| sent += messages);
        }
        sent
    };
    sim.run_for(Config::lan().broadcast.window + 2 * SECOND);
    let before = sent(&sim);
    sim.run_for(60 * SECOND);
    let pings_and_acks = 20 * 60 * 2;
    assert!((1..pings_and_acks / 6).contains(&(sent(&sim) - before)));
}

#[test]
fn restarted_origin_begins_again_at_one() {
    let mut sim = readers(20, 4, &Config::lan());
    (0..3).for_each(|_| _ = publish(&mut sim, 0));
    sim.run_for(SECOND);
    sim.restart(0);
    sim.join(0, [1]);
    sim.run_for(10 * SECOND);
    (0..2).for_each(|_| _ = publish(&mut sim, 0));
    sim.run_for(5 * SECOND);
    for node in 1..20 {
        let Reader { messages, gaps } = reader(&sim, node);
        assert_eq!((&messages[..], &gaps[..]), (&[1, 2, 3, 1, 2][..], &[][..]), "node {node}");
    }
}
