//! Real runs, in whose histories the tests plant faults.

use std::sync::LazyLock;
use std::time::Duration;

use gossip_tokio::Scope;

use crate::scenario::guarantees::cluster;
use crate::scenario::guarantees::history::History;
use crate::scenario::guarantees::plan::{
    FORMED, Fault, FaultKind, Group, Load, LoadKind, Plan, Rate, Restart, Seeds, Stop, Target,
    Transport, Writes,
};

pub(super) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const CALL: LoadKind = LoadKind::Call {
    to: Target::Server,
    timeout: seconds(30),
    work: Duration::ZERO,
    is_download: false,
};
const SEND: LoadKind = LoadKind::Send { to: Target::Server, timeout: seconds(30) };

const PRIVATE: LoadKind =
    LoadKind::Write(Writes { scope: Scope::Shared, turnover: None, ttl: None });
const LEASE: LoadKind = LoadKind::Lease { hold: Duration::from_millis(300) };

fn group(at: Duration, count: usize) -> Group {
    Group { at, count, spacing: Duration::ZERO, seeds: Seeds::Shared(1), dead_seed: None }
}

pub(super) fn idle(members: usize) -> Plan {
    Plan {
        seed: 1,
        transport: Transport::UdpWithStreams,
        is_encrypted: false,
        mtu: 1_200,
        latency: Duration::from_millis(1),
        jitter: Duration::ZERO,
        host_link: Rate { mbit: 1.0, queue: Duration::from_millis(200) },
        sites: None,
        voters: 0,
        founders: group(Duration::ZERO, members),
        newcomers: None,
        loads: Vec::new(),
        faults: Vec::new(),
    }
}

/// Returns a load of members 0 to 2.
pub(super) fn load(kind: LoadKind, until: u64, size: usize, rate: f64) -> Load {
    Load { span: FORMED..seconds(until), kind, members: 0..3, size, rate, has_ramp: false }
}

fn fault(from: u64, to: u64, kind: FaultKind) -> Fault {
    Fault { span: seconds(from)..seconds(to), kind }
}

fn crash(at: u64) -> Fault {
    fault(at, at, FaultKind::Stop { members: vec![3], how: Stop::Kill, restart: None })
}

/// Returns a cluster of four with a light load of each kind. The calls need connections.
fn working(until: u64) -> Plan {
    let kinds = [LoadKind::Tag, PRIVATE, LoadKind::Publish, CALL, SEND, LEASE];
    Plan {
        voters: 3,
        loads: kinds
            .map(|kind| load(kind, until, if kind == CALL { 1_100 } else { 8 }, 0.5))
            .into(),
        ..idle(4)
    }
}

pub(super) type Sample = LazyLock<(Plan, History)>;

fn sample(plan: Plan) -> (Plan, History) {
    let history = cluster::run(&plan);
    (plan, history)
}

pub(super) static CALM: Sample =
    LazyLock::new(|| sample(Plan { newcomers: Some(group(seconds(45), 1)), ..working(55) }));
pub(super) static NEWCOMER: Sample =
    LazyLock::new(|| sample(Plan { newcomers: Some(group(seconds(45), 1)), ..idle(4) }));
/// The tags change three times per second, and stop soon enough for the newcomer to be ready in time.
pub(super) static TAGS: Sample = LazyLock::new(|| {
    let loads = vec![load(LoadKind::Tag, 46, 8, 1.0)];
    sample(Plan { newcomers: Some(group(seconds(45), 1)), loads, ..idle(4) })
});
pub(super) static CRASH: Sample =
    LazyLock::new(|| sample(Plan { faults: vec![crash(40)], ..idle(4) }));
pub(super) static FAULTY: Sample = LazyLock::new(|| {
    let faults = vec![
        fault(41, 42, FaultKind::Pause(3)),
        fault(53, 53, FaultKind::ResetConnections),
        crash(58),
    ];
    sample(Plan { faults, ..working(80) })
});
/// Member 2 leaves, and then members 0 and 1 restart from their files. Member 3 only reads.
pub(super) static KEYS: Sample = LazyLock::new(|| {
    let common = Writes { scope: Scope::Shared, turnover: Some(seconds(2)), ttl: Some(seconds(1)) };
    let owned = Writes { scope: Scope::Own, ttl: None, ..common };
    let loads = [common, owned].map(|it| load(LoadKind::Write(it), 50, 8, 1.0)).into();
    let restart = Some(Restart::FromFiles);
    let faults = vec![
        fault(52, 52, FaultKind::Stop { members: vec![2], how: Stop::Leave, restart: None }),
        fault(60, 61, FaultKind::Stop { members: vec![0, 1], how: Stop::PowerOff, restart }),
    ];
    sample(Plan { loads, faults, ..idle(4) })
});
pub(super) static REWRITES: Sample =
    LazyLock::new(|| sample(Plan { loads: vec![load(PRIVATE, 55, 8, 2.0)], ..idle(4) }));
pub(super) static BUSY_KEYS: Sample = LazyLock::new(|| {
    let writes = Writes { scope: Scope::Shared, turnover: None, ttl: Some(seconds(10)) };
    let loads = vec![load(LoadKind::Write(writes), 39, 8, 15.0), load(LEASE, 55, 8, 0.5)];
    sample(Plan { voters: 3, newcomers: Some(group(seconds(40), 1)), loads, ..idle(3) })
});
pub(super) static BUSY_TOPIC: Sample = LazyLock::new(|| {
    sample(Plan { loads: vec![load(LoadKind::Publish, 39, 1_000, 45.0)], ..idle(3) })
});
pub(super) static BUSY_STREAMS: Sample = LazyLock::new(|| {
    let loads = vec![load(LoadKind::Publish, 39, 1_000, 45.0)];
    sample(Plan { transport: Transport::StreamsAlone, loads, ..idle(3) })
});
pub(super) static LEASE_ON_STREAMS: Sample =
    LazyLock::new(|| sample(Plan { transport: Transport::StreamsAlone, ..working(39) }));
pub(super) static BUSY_CALLS: Sample = LazyLock::new(|| {
    let slow = LoadKind::Call {
        to: Target::Server,
        timeout: seconds(5),
        work: seconds(1) / 2,
        is_download: false,
    };
    sample(Plan { loads: vec![load(slow, 39, 8, 210.0)], ..idle(3) })
});
