//! Several processes run with the same id. The one that the cluster lists as live keeps it, and the others draw a new
//! id or stop.

use std::time::Duration;

use gossip_core::config::OnConflict;
use gossip_core::events::LocalEvent;
use gossip_core::{Config, Epoch, Event, NodeId, Order, Scope, SealKey, Suite, Topic};
use gossip_sim::{Sim, SimConfig, local};

/// The node whose image the clones boot from.
const ORIGINAL: usize = 4;

/// The epoch of the first nodes, and those of clones whose clocks are behind, equal and ahead.
const EPOCH: u64 = 10;
const CLONE_EPOCHS: [u64; 3] = [5, EPOCH, 15];

const SECOND: Duration = Duration::from_secs(1);

/// A cluster and the clones of its node [`ORIGINAL`].
struct Clones {
    sim: Sim,
    config: Config,
    is_encrypted: bool,
}

impl Clones {
    /// Starts a cluster of the nodes below `size`, and runs it for `age`.
    fn cluster(seed: u64, size: usize, age: Duration, config: Config, is_encrypted: bool) -> Self {
        // The checks assume that an id has one process at a time.
        let sim = Sim::new(SimConfig { checks: false, ..SimConfig::new(seed) });
        let mut clones = Self { sim, config, is_encrypted };
        for index in 0..size {
            clones.add(index, EPOCH);
        }
        clones.sim.join_all(Duration::ZERO);
        clones.sim.run_for(age);
        clones
            .sim
            .record(|logged| matches!(logged.event, Event::Local(LocalEvent::Conflict { .. })));
        clones
    }

    fn plain(seed: u64) -> Self {
        Self::cluster(seed, 8, 5 * SECOND, Config::lan(), false)
    }

    /// Starts a process with the id of the node `image`, at an address of its own.
    fn add(&mut self, image: usize, epoch: u64) -> usize {
        let mut process = local(image);
        process.epoch = Epoch::new(epoch).unwrap();
        process.address = local(self.sim.len()).address;
        if self.is_encrypted {
            process = process.key_ring(SealKey::new(Suite::default(), [7; 32]));
        }
        self.sim.add(process, self.config.clone())
    }

    /// Starts a clone that may draw a new id, and joins it through `seed`.
    fn boot(&mut self, epoch: u64, seed: usize) -> usize {
        let clone = self.add(ORIGINAL, epoch);
        self.allow_new_id(clone);
        self.sim.join(clone, [seed]);
        clone
    }

    fn allow_new_id(&mut self, index: usize) {
        self.sim.command(index, |node, _| node.allow_new_id());
    }

    /// Returns the running processes that have the original id.
    fn holders(&self) -> Vec<usize> {
        let holds = |index: &usize| {
            self.sim.is_running(*index)
                && !self.sim.node(*index).is_stopped()
                && self.sim.node(*index).local().id() == original_id()
        };
        (0..self.sim.len()).filter(holds).collect()
    }

    fn reporters(&self) -> Vec<usize> {
        self.sim.log().iter().map(|logged| logged.node).collect()
    }

    /// Runs until all nodes agree, and checks that they list `holder` under the original id.
    #[track_caller]
    fn assert_kept_by(&mut self, holder: usize) {
        self.sim.run_for(40 * SECOND);
        assert_eq!(self.holders(), [holder]);
        self.sim.assert_converged();
        for index in self.sim.present() {
            let member = self.sim.node(index).member(&original_id()).unwrap();
            assert_eq!(*member.address(), self.sim.address(holder), "at node {index}");
        }
    }

    fn set_role(&mut self, index: usize, role: &str) {
        let set = |node: &mut gossip_core::Node<u32>, now| {
            node.set_key(now, Scope::Own, b"role", role.as_bytes(), None)
        };
        self.sim.command(index, set).unwrap();
    }

    #[track_caller]
    fn assert_role(&self, owner: usize, role: &str) {
        for index in self.sim.present() {
            let keys = self.sim.node(index).keys();
            let value = keys.get(&self.sim.id(owner), b"role").map(|entry| entry.value);
            assert_eq!(value, Some(role.as_bytes()), "at node {index}");
        }
    }
}

fn original_id() -> NodeId {
    local(ORIGINAL).id
}

fn stopping() -> Config {
    Config::lan().with(|config| config.on_conflict = OnConflict::Stop)
}

#[test]
fn clone_draws_a_new_id_and_both_keep_their_keys() {
    for epoch in CLONE_EPOCHS {
        for (seed, is_encrypted) in [(0, false), (0, true), (ORIGINAL, false), (ORIGINAL, true)] {
            let mut clones = Clones::cluster(15, 8, 5 * SECOND, Config::lan(), is_encrypted);
            clones.allow_new_id(ORIGINAL);
            clones.set_role(ORIGINAL, "original");
            clones.sim.run_for(SECOND);
            let clone = clones.boot(epoch, seed);
            clones.set_role(clone, "clone");

            let renamed = clones.sim.run_until(5 * SECOND, |sim| sim.id(clone) != original_id());
            assert!(renamed.is_some(), "epoch {epoch}, seed {seed}");
            clones.assert_kept_by(ORIGINAL);
            assert!(clones.sim.is_present(clone));
            assert_eq!(clones.reporters(), [clone]);
            clones.assert_role(ORIGINAL, "original");
            clones.assert_role(clone, "clone");
        }
    }
}

#[test]
fn clone_publishes_under_its_new_id() {
    let mut clones = Clones::plain(15);
    let clone = clones.boot(15, 0);
    let topic = Topic::new("news");
    clones.sim.subscribe(0, topic);
    clones.sim.command(clone, |node, now| node.publish(now, topic, b"old", Order::Fifo)).unwrap();
    clones.assert_kept_by(ORIGINAL);

    clones.sim.record(|logged| logged.node == 0 && matches!(logged.event, Event::Topic(_)));
    clones.sim.take_log();
    clones.sim.command(clone, |node, now| node.publish(now, topic, b"new", Order::Fifo)).unwrap();
    clones.sim.run_for(SECOND);
    let origins = clones.sim.log().iter().map(|logged| match &logged.event {
        Event::Topic(gossip_core::TopicEvent::Published { origin, .. }) => Some(*origin),
        _ => None,
    });
    assert_eq!(Vec::from_iter(origins), [Some(clones.sim.id(clone))]);
}

#[test]
fn clone_with_a_fixed_id_stops() {
    for epoch in CLONE_EPOCHS {
        for requests in [true, false] {
            let config = Config::lan().with(|config| config.requests.enabled = requests);
            let mut clones = Clones::cluster(16, 8, 5 * SECOND, config, false);
            let clone = clones.add(ORIGINAL, epoch);
            clones.sim.join(clone, [0]);
            clones.assert_kept_by(ORIGINAL);

            let address = clones.sim.address(ORIGINAL);
            assert_eq!(clones.reporters(), [clone]);
            assert_eq!(clones.sim.log()[0].event, Event::Local(LocalEvent::Conflict { address }));
            assert_eq!(clones.sim.node(clone).conflict_winner(), Some(&address));
            let before = clones.sim.traffic(clone);
            clones.sim.run_for(30 * SECOND);
            assert_eq!(clones.sim.traffic(clone), before, "it sends nothing more");
        }
    }
}

#[test]
fn clone_stops_instead_of_drawing_an_id_if_configured() {
    let mut clones = Clones::cluster(17, 8, 5 * SECOND, stopping(), false);
    let clone = clones.boot(15, 0);
    clones.assert_kept_by(ORIGINAL);
    assert!(clones.sim.node(clone).is_stopped());
}

#[test]
fn clone_that_has_been_its_own_seed_yields_when_it_joins() {
    let mut clones = Clones::cluster(19, 8, 5 * SECOND, Config::lan(), false);
    let clone = clones.add(ORIGINAL, 15);
    clones.allow_new_id(clone);
    clones.sim.join(clone, [clone]);
    clones.sim.run_for(120 * SECOND);
    // The clone has now run for longer, but in no cluster.
    clones.sim.crash(ORIGINAL);
    clones.sim.restart_with(ORIGINAL, Epoch::new(EPOCH + 1).unwrap());
    clones.sim.join(ORIGINAL, [0]);
    clones.sim.run_for(5 * SECOND);
    clones.sim.join(clone, [0]);
    clones.assert_kept_by(ORIGINAL);
}

#[test]
fn clone_joins_an_original_that_has_no_peer() {
    for epoch in CLONE_EPOCHS {
        let mut clones = Clones::cluster(20, 0, Duration::ZERO, Config::lan(), false);
        let original = clones.add(ORIGINAL, EPOCH);
        clones.sim.run_for(SECOND);
        let clone = clones.boot(epoch, original);
        clones.assert_kept_by(original);
        assert_eq!(clones.sim.node(clone).live_peer_count(), 1);
    }
}

#[test]
fn fast_restart_at_another_address_is_no_conflict() {
    for epoch in CLONE_EPOCHS {
        for leaves in [false, true] {
            let mut clones = Clones::plain(21);
            if leaves {
                // The leave lasts until its timeout, because it gets no acks.
                clones.sim.cut(|from, to| from < 8 && to == ORIGINAL);
                clones.sim.leave(ORIGINAL);
            } else {
                clones.sim.crash(ORIGINAL);
            }
            let successor = clones.boot(epoch, 0);
            clones.assert_kept_by(successor);
            assert_eq!(clones.reporters(), [0; 0], "epoch {epoch}, leaves {leaves}");
        }
    }
}

#[test]
fn move_to_another_address_is_no_conflict() {
    let mut clones = Clones::plain(22);
    clones.sim.relocate(ORIGINAL, 100);
    clones.sim.command(ORIGINAL, |node, now| node.set_address(now, 100)).unwrap();
    clones.assert_kept_by(ORIGINAL);
    assert_eq!(clones.reporters(), [0; 0]);
}

#[test]
fn original_that_was_marked_as_dead_yields_when_it_returns() {
    for is_paused in [false, true] {
        let mut clones = Clones::cluster(23, 8, 120 * SECOND, Config::lan(), false);
        clones.allow_new_id(ORIGINAL);
        if is_paused {
            clones.sim.pause(ORIGINAL);
        } else {
            clones.sim.cut(|from, to| (from == ORIGINAL) != (to == ORIGINAL));
        }
        clones.sim.run_for(20 * SECOND);
        let clone = clones.boot(15, 0);
        clones.sim.run_for(20 * SECOND);
        if is_paused {
            clones.sim.resume(ORIGINAL);
        }
        clones.sim.heal();
        clones.sim.run_for(30 * SECOND);
        clones.assert_kept_by(clone);
        assert!(clones.sim.is_present(ORIGINAL));
    }
}

/// Boots a clone on the other side of a partition, and heals that once both processes are established.
fn healed_partition(config: Config, is_encrypted: bool) -> (Clones, usize) {
    let mut clones = Clones::cluster(24, 8, 60 * SECOND, config, is_encrypted);
    let is_with_original = |index: usize| (ORIGINAL..8).contains(&index);
    clones.sim.cut(move |from, to| is_with_original(from) != is_with_original(to));
    let clone = clones.boot(15, 0);
    clones.sim.run_for(90 * SECOND);
    clones.sim.heal();
    clones.sim.run_for(60 * SECOND);
    (clones, clone)
}

#[test]
fn older_process_keeps_the_id_after_a_partition() {
    for (config, is_encrypted) in [(Config::lan(), true), (stopping(), false)] {
        healed_partition(config, is_encrypted).0.assert_kept_by(ORIGINAL);
    }
}

#[test]
fn established_processes_in_plaintext_raise_their_epochs_with_backoff() {
    let (mut clones, clone) = healed_partition(Config::lan(), false);
    clones.sim.run_for(Duration::from_mins(9));
    assert_eq!(clones.holders(), [ORIGINAL, clone]);
    assert_eq!(clones.reporters(), [ORIGINAL, clone]);
    let raised = clones.sim.node(ORIGINAL).local().epoch().get() - 15;
    assert!(raised < 28, "raised by {raised}");
}

#[test]
fn processes_that_cannot_meet_raise_their_epochs_with_backoff() {
    let mut clones = Clones::plain(15);
    clones.sim.cut(|from, to| (from, to) == (ORIGINAL, 8) || (from, to) == (8, ORIGINAL));
    let clone = clones.boot(15, 0);
    clones.sim.run_for(Duration::from_mins(10));
    assert_eq!(clones.holders(), [ORIGINAL, clone]);
    let reporters = clones.reporters();
    assert!(reporters == [ORIGINAL, clone] || reporters == [clone, ORIGINAL], "{reporters:?}");
    let raised = clones.sim.node(ORIGINAL).local().epoch().get() - 15;
    assert!(raised < 128, "raised by {raised}");
}

#[test]
fn copies_of_a_running_process_draw_different_ids() {
    let mut clones = Clones::cluster(25, 8, 120 * SECOND, Config::lan(), false);
    clones.allow_new_id(ORIGINAL);
    clones.set_role(ORIGINAL, "shared");
    clones.sim.run_for(SECOND);
    let copies = [(); 2].map(|()| {
        let memory = clones.sim.node(ORIGINAL).clone();
        let copy = clones.add(ORIGINAL, EPOCH);
        let address = clones.sim.address(copy);
        clones.sim.command(copy, |node, now| {
            *node = memory;
            node.set_address(now, address).unwrap();
        });
        copy
    });
    clones.assert_kept_by(ORIGINAL);
    assert_ne!(clones.sim.id(copies[0]), clones.sim.id(copies[1]));
    for owner in [ORIGINAL, copies[0], copies[1]] {
        clones.assert_role(owner, "shared");
    }
}

#[test]
fn exactly_one_of_the_clones_that_boot_together_keeps_the_id() {
    for seed in 0..48 {
        let config = if seed % 4 == 0 { stopping() } else { Config::lan() };
        let mut clones = Clones::cluster(seed, 3, 3 * SECOND, config, false);
        let loss = [0.0, 0.1, 0.2][seed as usize % 3];
        let count = 2 + seed as usize % 5;
        for number in 0..count {
            let epoch = CLONE_EPOCHS[(seed as usize / 7 * number) % 3];
            let clone = clones.boot(epoch, number % 3);
            clones.sim.set_node_loss(clone, loss, loss);
            clones.sim.run_for(Duration::from_millis(seed % 2 * seed));
        }
        clones.sim.run_for(50 * SECOND);
        let [holder] = clones.holders()[..] else { panic!("seed {seed}: {:?}", clones.holders()) };
        for clone in 3..3 + count {
            clones.sim.set_node_loss(clone, 0.0, 0.0);
        }
        clones.assert_kept_by(holder);
    }
}
