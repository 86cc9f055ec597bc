//! The scenario, its measurements and its result.

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use libtest_mimic::Failed;

use crate::member::{Member, PAYLOADS, Report};
use crate::network::Network;
use crate::progress::Progress;

/// Number of members behind NATs. The first one publishes, and the seed comes after the last.
const JOINERS: usize = 20;

/// Time for which a member that moves may receive nothing.
const MAX_SILENCE: Duration = Duration::from_secs(1);

/// Silence of any member at which the test gives up.
const STALL: Duration = Duration::from_secs(10);

const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout of the stream, which takes about 30 s at the default rate limit.
const STREAM_TIMEOUT: Duration = Duration::from_mins(2);

/// A change of a member's address.
struct Move {
    name: &'static str,
    member: usize,
    /// Number of payloads that the member has before it.
    after: usize,
    apply: fn(&Network, usize) -> Result<(), testkit::namespace::Error>,
}

const MOVES: [Move; 2] = [
    Move { name: "new public address", member: 1, after: 90, apply: Network::renumber_router },
    Move { name: "Wi-Fi to mobile", member: 2, after: 110, apply: Network::switch_to_mobile },
];

type Reports = Receiver<(usize, Instant, Report)>;

pub(crate) fn run() -> Result<(), Failed> {
    let network = Network::new(JOINERS)?;
    let (sender, reports) = channel();
    let _seed = Member::start(&network.internet, "seed", JOINERS, sender.clone());
    let start = |(number, host)| Member::start(host, "joiner", number, sender.clone());
    let mut joiners: Vec<_> = network.hosts.iter().enumerate().map(start).collect();
    wait_for_joins(&reports)?;

    let start = Instant::now();
    joiners[0].publish();
    let members = follow(&network, &reports, start);
    let end = Instant::now();
    print_figures(&members, start, end);
    check_result(&members, end)
}

/// Waits for the first report of each member, which says that it has a peer.
fn wait_for_joins(reports: &Reports) -> Result<(), Failed> {
    let start = Instant::now();
    for count in 0..=JOINERS {
        let report = reports.recv_timeout(JOIN_TIMEOUT.saturating_sub(start.elapsed()));
        report.map_err(|_| format!("{count} of {} members have joined", JOINERS + 1))?;
    }
    println!("\njoined: {JOINERS} members behind NATs in {:.1?}", start.elapsed());
    Ok(())
}

/// Records the reports and makes the moves, until the stream has ended everywhere or has stalled somewhere.
fn follow(network: &Network, reports: &Reports, start: Instant) -> Vec<Progress> {
    let mut members: Vec<_> = (0..=JOINERS).map(|_| Progress::new(start)).collect();
    let is_stalled = |member: &Progress| member.longest_silence(Instant::now()) > STALL;
    while !members.iter().all(Progress::has_ended)
        && !members.iter().any(is_stalled)
        && start.elapsed() < STREAM_TIMEOUT
    {
        if let Ok((number, at, report)) = reports.recv_timeout(MAX_SILENCE) {
            members[number].record(at, report);
        }
        for Move { member, after, apply, .. } in MOVES {
            if !members[member].has_moved && members[member].delivered() >= after {
                members[member].moves();
                apply(network, member).unwrap();
            }
        }
    }
    members
}

fn print_figures(members: &[Progress], start: Instant, end: Instant) {
    let print = |name: &str, group: &[&Progress]| {
        let delivered: usize = group.iter().map(|member| member.delivered()).sum();
        let gaps: usize = group.iter().map(|member| member.gaps).sum();
        let silence =
            group.iter().map(|member| member.longest_silence(end)).max().unwrap_or_default();
        let expected = group.len() * PAYLOADS;
        println!(
            "{name}: delivered {delivered} of {expected}, {gaps} gaps, longest silence {silence:.2?}"
        );
    };
    println!("published: {} of {PAYLOADS} payloads in {:.1?}", members[0].delivered(), end - start);
    for Move { name, member, .. } in MOVES {
        if members[member].has_moved {
            print(name, &[&members[member]]);
        } else {
            println!("{name}: the stream did not get that far");
        }
    }
    print(
        "other receivers",
        &Vec::from_iter(members[1..].iter().filter(|member| !member.has_moved)),
    );
}

fn check_result(members: &[Progress], end: Instant) -> Result<(), Failed> {
    let mut faults = Vec::new();
    let misses = |member: &&Progress| member.delivered() < PAYLOADS || member.gaps > 0;
    if let count @ 1.. = members.iter().filter(misses).count() {
        faults.push(format!("{count} of {} members miss payloads", members.len()));
    }
    for Move { name, member, .. } in MOVES {
        let silence = members[member].longest_silence(end);
        if members[member].has_moved && silence >= MAX_SILENCE {
            faults.push(format!("{name}: deaf for {silence:.2?}"));
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(faults.join("; ").into()) }
}
