//! Members with unequal limits for keys, as during a rolling change.

use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, Scope};
use gossip_sim::{Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const GRACE: Duration = Duration::from_mins(3);
const NODES: usize = 6;
const WRITER: usize = 0;
const LAST: usize = NODES - 1;

/// A lower limit, and the writes that exceed it.
struct Case {
    setting: &'static str,
    lower: fn(&mut Config),
    scope: Scope,
    keys: usize,
    len: usize,
}

const QUOTA: Case = Case {
    setting: "keys.max_per_member",
    lower: |config| config.keys.max_per_member = 300,
    scope: Scope::Own,
    keys: 1_000,
    len: 60,
};

const CASES: [Case; 5] = [
    QUOTA,
    Case {
        setting: "keys.max_bytes_per_member",
        lower: |config| config.keys.max_bytes_per_member = 20_000,
        ..QUOTA
    },
    Case {
        setting: "keys.max",
        lower: |config| config.keys.max = 500,
        scope: Scope::Shared,
        ..QUOTA
    },
    Case {
        setting: "keys.max_bytes",
        lower: |config| config.keys.max_bytes = 200_000,
        keys: 40,
        len: 10_000,
        ..QUOTA
    },
    Case {
        setting: "requests.max_frame",
        lower: |config| config.requests.max_frame = 8_192,
        keys: 3,
        len: 50_000,
        ..QUOTA
    },
];

impl Case {
    /// Returns a cluster in which all but the first `raised` members have the lower limit.
    fn cluster(&self, raised: usize) -> Sim {
        let mut sim = Sim::new(SimConfig::new(1));
        for node in 0..NODES {
            let config = if node < raised { Config::lan() } else { Config::lan().with(self.lower) };
            sim.add(local(node), config.with(|config| config.keys.grace = GRACE));
        }
        sim.record(|logged| {
            matches!(logged.event, Event::Key(KeyEvent::Refused { .. } | KeyEvent::NotHandedOver))
        });
        sim.join_all(Duration::ZERO);
        sim.run_for(30 * SECOND);
        sim
    }

    fn exceed(&self, sim: &mut Sim) {
        for key in 0..self.keys {
            set(sim, WRITER, self.scope, &key.to_string(), &vec![7; self.len]);
        }
        sim.run_for(120 * SECOND);
    }

    fn remove_all_but(&self, sim: &mut Sim, kept: usize) {
        for key in (kept..self.keys).map(|key| key.to_string()) {
            sim.command(WRITER, |node, now| node.remove_key(now, self.scope, key.as_bytes()))
                .unwrap();
        }
    }
}

fn set(sim: &mut Sim, node: usize, scope: Scope, key: &str, value: &[u8]) {
    sim.command(node, |node, now| node.set_key(now, scope, key.as_bytes(), value, None)).unwrap();
}

/// Returns the bytes per second that each member sends during `run`.
fn rates(sim: &mut Sim, run: impl FnOnce(&mut Sim)) -> [u64; NODES] {
    let began = sim.now();
    let before: [_; NODES] = std::array::from_fn(|node| sim.traffic(node));
    run(sim);
    let seconds = sim.now().saturating_duration_since(began).as_secs();
    std::array::from_fn(|node| (sim.traffic(node) - before[node]).bytes() / seconds)
}

/// Overwrites a shared key 20 times per second, for 90 s.
fn keep_writing(sim: &mut Sim) {
    for count in 0..1_800_u32 {
        set(sim, WRITER, Scope::Shared, "counter", &count.to_le_bytes());
        sim.run_for(SECOND / 20);
    }
}

fn all_caught_up_with(sim: &Sim, count: usize) -> bool {
    let mut stores = sim.present().map(|node| sim.node(node).keys());
    stores.all(|keys| keys.is_caught_up() && keys.iter().count() == count)
}

#[test]
fn refusing_member_warns_once_and_is_not_caught_up() {
    for case in CASES {
        for raised in [1, 3, LAST] {
            let mut sim = case.cluster(raised);
            case.exceed(&mut sim);
            let barrier = sim.command(LAST, |node, now| node.keys_barrier(now));
            let claimed = sim.run_until(120 * SECOND, |sim| {
                let keys = sim.node(LAST).keys();
                keys.is_caught_up() || keys.is_settled() || keys.has_passed(barrier)
            });
            assert_eq!(claimed, None, "{}, {raised} raised", case.setting);

            let mut warned: Vec<_> = sim.log().iter().map(|logged| logged.node).collect();
            warned.sort_unstable();
            assert_eq!(warned, Vec::from_iter(raised..NODES), "{}", case.setting);
            for logged in sim.log() {
                let Event::Key(KeyEvent::Refused { owner, setting, .. }) = logged.event else {
                    panic!("{logged:?}")
                };
                assert_eq!(setting, case.setting);
                assert_eq!(owner, (case.scope == Scope::Own).then(|| sim.id(WRITER)));
            }
            assert!((0..raised).all(|node| sim.node(node).keys().iter().count() == case.keys));
        }
    }
}

#[test]
fn refusing_member_pushes_its_writes() {
    let frame = CASES.into_iter().find(|case| case.setting == "requests.max_frame").unwrap();
    for case in CASES.into_iter().chain([Case { scope: Scope::Shared, ..frame }]) {
        let mut sim = case.cluster(LAST);
        set(&mut sim, LAST, Scope::Shared, "own", b"old");
        // In the last case, the writer replaces these keys with values that this member refuses.
        for key in 0..case.keys.min(10) {
            set(&mut sim, LAST, Scope::Shared, &(case.keys - 1 - key).to_string(), b"old");
        }
        sim.run_for(SECOND);
        case.exceed(&mut sim);
        sim.command(LAST, |node, now| node.remove_key(now, Scope::Shared, b"own")).unwrap();
        let barrier = sim.command(LAST, |node, now| node.push_barrier(now));
        let took = sim.run_until(SECOND, |sim| sim.node(LAST).keys().has_passed(barrier));
        assert!(took.is_some() && sim.node(LAST).keys().is_refusing(), "{}", case.setting);
        assert!((0..LAST).any(|peer| sim.node(peer).keys().get_shared(b"own").is_none()));
    }
}

#[test]
fn pushes_avoid_a_refusing_peer() {
    for case in CASES {
        let mut sim = case.cluster(2);
        case.exceed(&mut sim);
        let mut slow = 0;
        for count in 0..30_u8 {
            set(&mut sim, 0, Scope::Shared, "counter", &[count]);
            let barrier = sim.command(0, |node, now| node.push_barrier(now));
            let took = sim.run_until(30 * SECOND, |sim| sim.node(0).keys().has_passed(barrier));
            slow += usize::from(took.unwrap() > SECOND);
        }
        assert!(slow <= NODES - 2, "{}: {slow} slow pushes", case.setting);
    }
}

#[test]
fn push_that_all_peers_refuse_backs_off_and_passes_once_the_keys_fit() {
    let shared = CASES.into_iter().find(|case| case.scope == Scope::Shared).unwrap();
    // The peers have room for the tombstones of these.
    let case = Case { keys: 600, ..shared };
    let mut sim = case.cluster(1);
    case.exceed(&mut sim);
    let barrier = sim.command(WRITER, |node, now| node.push_barrier(now));
    let has_passed = |sim: &Sim| sim.node(WRITER).keys().has_passed(barrier);
    let mut rate =
        || rates(&mut sim, |sim| assert_eq!(sim.run_until(60 * SECOND, has_passed), None));
    let [first, _, _, later] = [(); 4].map(|()| rate()[WRITER]);
    assert!(later < first, "from {first} to {later} B/s");
    case.remove_all_but(&mut sim, case.keys / 2);
    assert!(sim.run_until(60 * SECOND, has_passed).is_some());
}

#[test]
fn refused_keys_cause_little_idle_traffic() {
    let mut highest = 0;
    for case in CASES {
        for raised in [1, 3, LAST] {
            let mut sim = case.cluster(raised);
            let before = rates(&mut sim, |sim| sim.run_for(30 * SECOND));
            case.exceed(&mut sim);
            let after = rates(&mut sim, |sim| sim.run_for(120 * SECOND));
            println!("{}, {raised} raised: from {} to {after:?} B/s", case.setting, before[0]);
            highest = after.into_iter().fold(highest, u64::max);
        }
    }
    assert!(highest < 1_000, "{highest} B/s");
}

#[test]
fn members_catch_up_once_the_keys_fit() {
    for case in CASES {
        let mut sim = case.cluster(1);
        case.exceed(&mut sim);
        let kept = case.keys / 4;
        case.remove_all_but(&mut sim, kept);
        let took = sim.run_until(60 * SECOND, |sim| all_caught_up_with(sim, kept));
        assert!(took.is_some(), "{}", case.setting);
        // A member keeps at most `keys.max` tombstones, so the stores can differ until those expire.
        sim.run_for(GRACE + 60 * SECOND);
        let idle = rates(&mut sim, |sim| sim.run_for(30 * SECOND));
        assert!(idle.iter().all(|rate| *rate < 100), "{}: {idle:?}", case.setting);
    }
}

#[test]
fn overflow_is_cheap_and_ends_despite_a_busy_writer() {
    let mut sim = QUOTA.cluster(1);
    let before: u64 = rates(&mut sim, keep_writing).iter().sum();
    QUOTA.exceed(&mut sim);
    let after: u64 = rates(&mut sim, keep_writing).iter().sum();
    println!("from {before} to {after} B/s");
    assert!(after < before + 10_000 * NODES as u64);
    QUOTA.remove_all_but(&mut sim, 100);
    keep_writing(&mut sim);
    assert!(all_caught_up_with(&sim, 101));
    assert_eq!(sim.log().len(), NODES - 1);
}

#[test]
fn rolling_change_loses_no_key() {
    for case in CASES {
        let mut sim = case.cluster(1);
        case.exceed(&mut sim);
        for old in 1..NODES {
            let new = sim.add(local(LAST + old), Config::lan());
            sim.join(new, [old]);
            sim.run_for(10 * SECOND);
            sim.leave(old);
        }
        let took = sim.run_until(60 * SECOND, |sim| all_caught_up_with(sim, case.keys));
        assert!(took.is_some(), "{}", case.setting);
    }
}

#[test]
fn other_keys_are_repaired_during_an_overflow() {
    let mut sim = QUOTA.cluster(1);
    QUOTA.exceed(&mut sim);
    sim.cut(|from, to| (from < 3) != (to < 3));
    set(&mut sim, 1, Scope::Shared, "side/a", b"");
    set(&mut sim, LAST, Scope::Shared, "side/b", b"");
    sim.run_for(10 * SECOND);
    sim.heal();
    sim.run_for(90 * SECOND);
    assert!((0..NODES).all(|node| sim.node(node).keys().with_prefix(b"side/").count() == 2));
}

#[test]
fn owner_hands_over_its_shared_keys_and_ends_the_overflow_by_leaving() {
    let mut sim = QUOTA.cluster(1);
    QUOTA.exceed(&mut sim);
    set(&mut sim, WRITER, Scope::Shared, "last", b"");
    sim.leave(WRITER);
    assert!(sim.run_until(30 * SECOND, |sim| all_caught_up_with(sim, 1)).is_some());
    assert!(sim.log().iter().all(|logged| logged.node != WRITER));
}

#[test]
fn max_value_limits_only_local_writes() {
    let case = Case { lower: |config| config.keys.max_value = 100, keys: 3, len: 50_000, ..QUOTA };
    let mut sim = case.cluster(1);
    case.exceed(&mut sim);
    assert!(all_caught_up_with(&sim, 3));
    assert_eq!(sim.node(LAST).stats().keys.over_quota, 0);
    let written =
        sim.command(LAST, |node, now| node.set_key(now, Scope::Own, b"a", &[7; 101], None));
    assert_eq!(written, Err(gossip_core::CommandError::TooLarge { limit: 100 }));
}
