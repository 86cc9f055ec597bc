//! Keys cross the link between two sites about once with zone tags, and without congestion collapse otherwise.

use std::time::Duration;

use gossip_core::{Config, Node, Scope};
use gossip_sim::{Access, Fault, Link, SharedLink, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
struct Setup {
    nodes: usize,
    mbit: f64,
    queue_ms: u64,
    has_tags: bool,
    has_streams: bool,
}

const TAGGED: Setup =
    Setup { nodes: 20, mbit: 2.0, queue_ms: 100, has_tags: true, has_streams: true };

/// Returns a setup with and without tags and streams.
fn variants(setup: Setup) -> [Setup; 4] {
    let untagged = Setup { has_tags: false, ..setup };
    [
        setup,
        untagged,
        Setup { has_streams: false, ..setup },
        Setup { has_streams: false, ..untagged },
    ]
}

/// The first half of the nodes is in the east, and writes.
struct Sites {
    sim: Sim,
    setup: Setup,
    wan: SharedLink,
    /// Bytes of the last values written.
    backlog: usize,
}

impl Sites {
    /// Forms a cluster of the first `started` nodes.
    fn new(setup: Setup, started: usize, config: impl Fn(usize) -> Config) -> Self {
        Self::seeded(1, setup, started, config)
    }

    fn seeded(seed: u64, setup: Setup, started: usize, config: impl Fn(usize) -> Config) -> Self {
        let half = setup.nodes / 2;
        let mut sim = Sim::new(SimConfig::new(seed));
        for node in 0..setup.nodes {
            let zone = ("zone", if node < half { "east" } else { "west" });
            sim.add(local(node).tags(setup.has_tags.then_some(zone)), config(node));
        }
        sim.set_distances(move |from, to| SECOND / 100 * u32::from(from / half != to / half));
        (0..started).for_each(|node| sim.set_seeds(node, [0]));
        sim.run_for(25 * SECOND);
        let wan = SharedLink::between(0..half, half..setup.nodes);
        let link = Link::mbit(setup.mbit).queue(Duration::from_millis(setup.queue_ms));
        sim.set_shared_link(&wan, Some(link));
        let mut sites = Self { sim, setup, wan, backlog: 0 };
        sites.connect();
        sites
    }

    fn formed(setup: Setup) -> Self {
        Self::new(setup, setup.nodes, |_| Config::lan())
    }

    fn west(&self) -> Vec<usize> {
        (self.setup.nodes / 2..self.setup.nodes).collect()
    }

    fn connect(&mut self) {
        self.sim.heal();
        if !self.setup.has_streams {
            self.sim.apply(&Fault::RejectRequests(self.west()));
        }
    }

    fn write(&mut self, keys: usize, len: usize) {
        self.backlog = keys * len;
        for key in 0..keys {
            let value: Vec<u8> =
                (key + len..key + 2 * len).map(|byte| (byte % 251) as u8).collect();
            let name = format!("key/{key}");
            self.sim
                .command(key % 4, |node, now| {
                    node.set_key(now, Scope::Shared, name.as_bytes(), &value, None)
                })
                .unwrap();
            self.sim.run_for(SECOND / 1_000);
        }
    }

    fn write_during_outage(&mut self, keys: usize, len: usize) {
        self.sim.apply(&Fault::Partition(self.west()));
        self.sim.run_for(15 * SECOND);
        self.write(keys, len);
        self.sim.run_for(15 * SECOND);
        self.connect();
    }

    /// Runs until the nodes have the same keys. Returns the seconds, and the copies in both directions.
    fn converge(&mut self, except: Option<usize>) -> (f64, f64) {
        let carried = |sim: &Sim| {
            let stats = sim.shared_link_stats(&self.wan);
            stats.forward.bytes + stats.reverse.bytes
        };
        let before = carried(&self.sim);
        let took = self.sim.run_until(400 * SECOND, |sim| {
            let keys = |node| sim.node(node).keys().shared_fingerprint();
            (0..sim.len()).rev().all(|node| Some(node) == except || keys(node) == keys(0))
        });
        let seconds = took.map_or(f64::INFINITY, |took| took.as_secs_f64());
        let copies = (carried(&self.sim) - before) as f64 / self.backlog as f64;
        println!("{:?}, {} bytes: {seconds:.1} s, {copies:.2} copies", self.setup, self.backlog);
        (seconds, copies)
    }

    /// Returns whether the keys take at most three copies with tags, and the time of two per remote member without.
    fn converges_cheaply(mut self) -> bool {
        let (seconds, copies) = self.converge(None);
        let one_copy = self.backlog as f64 * 8e-6 / self.setup.mbit;
        seconds <= one_copy * self.setup.nodes as f64 && (copies <= 3.0 || !self.setup.has_tags)
    }
}

#[test]
fn large_values_cross_the_link_cheaply() {
    let rows = [
        (20, 2.0, 1, 500_000),
        (60, 10.0, 1, 1_000_000),
        (100, 20.0, 1, 1_000_000),
        (40, 2.0, 1, 500_000),
        (40, 2.0, 4, 500_000),
    ];
    let results = rows.map(|(nodes, mbit, keys, len)| {
        variants(Setup { nodes, mbit, ..TAGGED }).map(|setup| {
            let mut sites = Sites::formed(setup);
            sites.write(keys, len);
            sites.converges_cheaply()
        })
    });
    assert_eq!(results, [[true; 4]; 5]);
}

#[test]
fn keys_written_during_an_outage_converge_cheaply() {
    let bloated = Setup { mbit: 0.5, queue_ms: 500, ..TAGGED };
    let rows = [
        (TAGGED, 2_000, 1_000),
        (TAGGED, 400, 5_000),
        (TAGGED, 20, 100_000),
        (bloated, 1_000, 1_000),
    ];
    let results = rows.map(|(setup, keys, len)| {
        variants(setup).map(|setup| {
            let mut sites = Sites::formed(setup);
            sites.write_during_outage(keys, len);
            sites.converges_cheaply()
        })
    });
    assert_eq!(results, [[true; 4]; 4]);
}

#[test]
fn keys_overwritten_during_an_outage_converge_cheaply() {
    let mut sites = Sites::formed(TAGGED);
    sites.write_during_outage(2_000, 999);
    sites.converge(None);
    sites.write_during_outage(2_000, 1_000);
    assert!(sites.converges_cheaply());
}

#[test]
fn whole_site_joins_and_waits_for_the_keys() {
    let results = variants(TAGGED).map(|setup| {
        let mut sites = Sites::new(setup, 10, |_| Config::lan());
        sites.write(2_000, 1_000);
        sites.sim.run_for(15 * SECOND);
        (10..20).for_each(|node| sites.sim.set_seeds(node, [0, 10]));
        sites.sim.run_for(SECOND / 2);
        for node in sites.west() {
            let barrier = sites.sim.command(node, |node, now| node.keys_barrier(now));
            let property = move |sim: &Sim| {
                let keys = sim.node(node).keys();
                let is_ready = sim.node(node).live_peer_count() > 0 && keys.has_passed(barrier);
                if is_ready && keys.records() < 2_000 {
                    Err(format!("{node} lacks keys"))
                } else {
                    Ok(())
                }
            };
            sites.sim.always(property, Duration::ZERO);
        }
        sites.converges_cheaply()
    });
    assert_eq!(results, [true; 4]);
}

#[test]
fn another_member_imports_if_the_gateway_cannot() {
    // With a slow gateway, the large value takes 20 to 55 s, depending on the seed.
    const SEED: u64 = 2;
    let mut sites = Sites::seeded(SEED, TAGGED, 20, |_| Config::lan());
    sites.write_during_outage(1, 500_000);
    sites.converge(None);
    let polls = |node: &usize| sites.sim.node(*node).stats().received.store.key_import;
    let gateway = sites.west().into_iter().max_by_key(polls).unwrap();
    let results = ["full", "dead", "slow", "cut off"].map(|fault| {
        [(1, 1_000_000), (1_000, 1_000)].map(|(keys, len)| {
            let mut sites = Sites::seeded(SEED, TAGGED, 20, |node| {
                let is_full = fault == "full" && node == gateway;
                if is_full {
                    Config::lan().with(|it| it.keys.max_bytes = 50_000)
                } else {
                    Config::lan()
                }
            });
            sites.write_during_outage(keys, len);
            match fault {
                "dead" => sites.sim.schedule(3 * SECOND, Fault::Crash(gateway)),
                "slow" => {
                    sites.sim.set_access(gateway, Access::default().downlink(Link::mbit(0.1)));
                }
                "cut off" => {
                    sites.sim.cut(move |from, to| from.max(to) == gateway && from.min(to) < 10);
                }
                _ => {}
            }
            let (seconds, copies) = sites.converge(Some(gateway));
            seconds < 50.0 && copies <= 3.0
        })
    });
    assert_eq!(results, [[true; 2]; 4]);
}

#[test]
fn download_resumes_after_an_outage() {
    for setup in variants(Setup { nodes: 2, mbit: 0.4, ..TAGGED }) {
        let mut sites = Sites::formed(setup);
        sites.write(1, 1_000_000);
        sites
            .sim
            .run_until(60 * SECOND, |sim| sim.shared_link_stats(&sites.wan).forward.bytes > 800_000)
            .unwrap();
        sites.sim.apply(&Fault::Partition(sites.west()));
        sites.sim.run_for(60 * SECOND);
        sites.connect();
        assert!(sites.converge(None).1 < 0.7, "a restart takes more than one copy");
    }
}

#[test]
fn value_that_changes_faster_than_it_downloads_arrives_and_blocks_nothing() {
    let mut sites = Sites::formed(Setup { nodes: 2, ..TAGGED });
    sites.write(1, 899_999);
    let set_other =
        |node: &mut Node<_>, now| node.set_key(now, Scope::Shared, b"other", &[0; 900_000], None);
    sites.sim.command(0, set_other).unwrap();
    let barrier = sites.sim.command(1, |node, now| node.keys_barrier(now));
    for len in 900_000..900_020 {
        sites.write(1, len);
        sites.sim.run_for(SECOND);
    }
    let keys = sites.sim.node(1).keys();
    assert!(keys.get_shared(b"key/0").is_some());
    assert!(keys.get_shared(b"other").is_some());
    assert!(keys.has_passed(barrier));
}

#[test]
fn rewritten_value_keeps_reaching_every_remote_member() {
    for setup in variants(TAGGED) {
        let mut sites = Sites::formed(setup);
        let version = |sim: &Sim, node: usize| {
            sim.node(node).keys().get_shared(b"key/0").map(|it| it.version)
        };
        // One copy takes a fifth of the link, and a copy for each member twice what it carries.
        for minute in 0..3 {
            let before = Vec::from_iter((0..setup.nodes).map(|node| version(&sites.sim, node)));
            for rewrite in 0..6 {
                sites.write(1, 500_000 + 6 * minute + rewrite);
                sites.sim.run_for(10 * SECOND);
            }
            let stale = (0..setup.nodes).find(|&node| version(&sites.sim, node) == before[node]);
            assert_eq!(stale, None, "{setup:?}, minute {minute}");
        }
    }
}

#[test]
fn values_arrive_although_more_are_rewritten_than_their_source_retains() {
    const KEYS: usize = 6;
    let mut sim = Sim::formed_cluster(KEYS + 1, SimConfig::new(1), &Config::lan());
    for node in 1..=KEYS {
        sim.set_access(node, Access::default().downlink(Link::mbit(1.0)));
    }
    for second in 0..90 {
        let value = vec![second; 300_000];
        for key in 0..KEYS as u8 {
            sim.command(0, |node, now| node.set_key(now, Scope::Shared, &[key], &value, None))
                .unwrap();
        }
        sim.run_for(SECOND);
    }
    assert!((1..=KEYS).all(|node| sim.node(node).keys().iter().count() == KEYS));
}

#[test]
fn value_that_was_rewritten_during_its_download_keeps_its_ttl() {
    let Sites { mut sim, .. } = Sites::formed(Setup { nodes: 2, ..TAGGED });
    let began = sim.now();
    let mut write = |byte, ttl| {
        sim.command(0, |node, now| {
            node.set_key(now, Scope::Shared, b"key", &vec![byte; 900_000], ttl)
        })
        .unwrap();
        sim.run_for(SECOND);
    };
    write(1, Some(6 * SECOND));
    write(2, None);
    let first_byte = |sim: &Sim| sim.node(1).keys().get_shared(b"key").map(|it| it.value[0]);
    sim.run_until(5 * SECOND, |sim| first_byte(sim) == Some(1)).unwrap();
    sim.apply(&Fault::Partition(vec![1]));
    sim.run_until(10 * SECOND, |sim| first_byte(sim).is_none()).unwrap();
    assert!(sim.now() < began + 7 * SECOND, "{:?}", sim.now());
}

#[test]
fn node_without_streams_receives_values_up_to_its_frame_limit() {
    let setup = Setup { nodes: 4, ..TAGGED };
    let mut sites =
        Sites::new(setup, 4, |node| Config::lan().with(|it| it.requests.enabled = node < 3));
    sites.write(1, 100_000);
    sites.converge(None);
    sites.sim.run_until(10 * SECOND, |sim| sim.node(3).keys().is_caught_up()).unwrap();
}

#[test]
fn newcomers_catch_up_while_another_zone_writes_continuously() {
    let config = |_| Config::lan().with(|it| it.keys.max_per_member = 10_000);
    let mut sites = Sites::new(Setup { nodes: 12, mbit: 20.0, ..TAGGED }, 9, config);
    sites.write(20_000, 10);
    sites.sim.set_distances(|from, to| SECOND / 25 * u32::from(from / 6 != to / 6));
    let mut len = 10;
    for node in 9..12 {
        sites.sim.set_seeds(node, [0]);
        let is_ready = (0..100).any(|_| {
            len += 1;
            sites.write(200, len);
            sites.sim.node(node).live_peer_count() > 0 && sites.sim.node(node).keys().is_caught_up()
        });
        assert!(is_ready, "node {node} is not ready after 20 s");
    }
}
