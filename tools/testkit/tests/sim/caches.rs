//! Nodes cache the values of a store, and invalidate them on changes. No entry stays stale.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{Config, Event, MemberEvent, Order, Topic, TopicEvent};
use gossip_sim::{App, Cx, Fault, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

const KEYS: u8 = 40;

fn topic() -> Topic {
    Topic::new("changes")
}

/// The versions of values that a node caches, by key.
#[derive(Default)]
struct Cache(BTreeMap<u8, u32>);

impl App for Cache {
    fn on_event(&mut self, _: &mut Cx<'_>, event: &Event<u32>) {
        match event {
            Event::Topic(TopicEvent::Published { payload, .. }) => _ = self.0.remove(&payload[0]),
            event if may_hide_change(event) => self.0.clear(),
            _ => {}
        }
    }
}

/// The events after which an application must flush its cache, as `Fence` lists them.
fn may_hide_change(event: &Event<u32>) -> bool {
    use MemberEvent::{Failed, Refuted, Up, Updated};
    match event {
        Event::Topic(TopicEvent::Gap { .. }) | Event::Lagged { .. } => true,
        Event::Detector(event) => matches!(event, DetectorEvent::Reconnected),
        Event::Member(Up { .. } | Refuted { .. } | Failed { .. }) => true,
        Event::Member(Updated { changes, .. }) => changes.restarted,
        _ => false,
    }
}

/// Nodes with caches, and the versions in their store.
struct Shop {
    sim: Sim,
    store: BTreeMap<u8, u32>,
}

impl Shop {
    fn new(nodes: usize, seed: u64) -> Self {
        let config = Config::lan().with(|config| config.broadcast.window = 5 * SECOND);
        let mut sim = Sim::with_apps(nodes, SimConfig::new(seed), &config, |cx| {
            cx.subscribe(topic());
            Cache::default()
        });
        sim.join_all(Duration::ZERO);
        sim.run_until_all_know_all(60 * SECOND);
        Self { sim, store: (0..KEYS).map(|key| (key, 0)).collect() }
    }

    /// For a while, all present nodes read all values, and take turns to change one.
    fn trade(&mut self, time: Duration) {
        let end = self.sim.now() + time;
        for turn in 0.. {
            if self.sim.now() >= end {
                return;
            }
            let present: Vec<_> = self.sim.present().collect();
            for &node in &present {
                self.sim.call(node, |cache: &mut Cache, _| {
                    self.store.iter().for_each(|(key, version)| {
                        cache.0.entry(*key).or_insert(*version);
                    });
                });
            }
            let node = present[turn % present.len()];
            let key = (turn * 7 % usize::from(KEYS)) as u8;
            self.change(key);
            self.sim
                .command(node, |node, now| node.publish(now, topic(), &[key], Order::Fifo))
                .unwrap();
            self.sim.run_for(SECOND / 10);
        }
    }

    fn change(&mut self, key: u8) {
        *self.store.entry(key).or_default() += 1;
    }

    /// Returns the number of stale cache entries.
    fn stale(&self) -> usize {
        let caches = self.sim.apps::<Cache>().flat_map(|(_, cache)| &cache.0);
        caches.filter(|&(key, version)| self.store[key] != *version).count()
    }
}

#[test]
fn no_cache_entry_stays_stale_after_faults() {
    for seed in 1..=2 {
        let mut shop = Shop::new(8, seed);
        shop.sim.set_network(Network::lan().loss(0.05));
        shop.trade(5 * SECOND);
        // Three members die after a change that they have not announced.
        for node in 0..3 {
            shop.change(node as u8);
            shop.sim.crash(node);
            shop.sim.set_seeds(node, [5]);
            shop.sim.schedule(SECOND * (2 + 3 * node as u32), Fault::Restart(node));
        }
        shop.trade(10 * SECOND);
        shop.sim.apply(&Fault::Partition((0..4).collect()));
        shop.trade(15 * SECOND);
        assert!(shop.stale() > 0, "seed {seed}: the others' changes are not known");
        shop.sim.heal();
        shop.trade(5 * SECOND);
        shop.sim.run_for(30 * SECOND);
        assert_eq!(shop.stale(), 0, "seed {seed}");
    }
}

/// While the node is alone, others change values, and forget the messages about them. No gap reports that.
#[test]
fn long_isolated_node_keeps_no_stale_entry() {
    let mut shop = Shop::new(4, 1);
    shop.sim.set_seeds(0, [1]);
    shop.sim.apply(&Fault::Partition(vec![0]));
    shop.sim.restart(0);
    shop.trade(5 * SECOND);
    shop.sim.run_for(60 * SECOND);
    assert!(shop.stale() > 0);
    shop.sim.heal();
    shop.sim.run_for(60 * SECOND);
    assert_eq!(shop.stale(), 0);
}
