//! Runs a job on one member at a time under a lease, and fails over when that member crashes or leaves.
//!
//! `cargo run -p gossip-tokio --example singleton`
//!
//! Each run writes to a database, which rejects the fencing token of an earlier holder. The job then reports to current
//! members on a topic, and to future members in a shared key.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gossip_tokio::topics::{Subscription, TopicUpdate};
use gossip_tokio::{Gossip, NodeId, Scope};

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The name of the lease, and of the topic and key for reports.
const JOB: &str = "janitor";

/// The number of voters (seats in the API).
const VOTERS: usize = 3;

/// The number of members that compete for the lease.
const WORKERS: usize = 3;

/// An external resource. A holder can pause just before a write, so the resource must check the fencing token.
#[derive(Default)]
struct Database {
    greatest_term: AtomicU64,
}

impl Database {
    /// Returns whether the write is accepted, which it is unless a later holder has already written.
    fn write(&self, term: u64) -> bool {
        self.greatest_term.fetch_max(term, Ordering::SeqCst) <= term
    }
}

/// Runs the job whenever this node holds the lease, until the node stops.
async fn run_job(gossip: Gossip, database: Arc<Database>) -> Result<(), Error> {
    loop {
        let lease = gossip.lease(JOB).acquire().await?;
        tokio::select! {
            () = lease.lost() => {}
            ended = clean_up(&gossip, &database, lease.term()) => ended?,
        }
    }
}

async fn clean_up(gossip: &Gossip, database: &Database, term: u64) -> Result<(), Error> {
    while database.write(term) {
        let report = gossip.local().name().unwrap_or_default().to_owned();
        gossip.keys().set(Scope::Shared, JOB, &report)?;
        gossip.topic(JOB).publish(&report).await?;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// Starts a member. The first three are voters. In production, their ordinals come from the configuration.
async fn start(number: usize, others: &[Gossip]) -> Result<Gossip, Error> {
    let name = format!("node-{number}");
    let mut builder = gossip_tokio::bind("127.0.0.1:0")
        .cluster("singleton")
        .id(NodeId::from_name(&name))
        .name(name)
        .seeds(others.iter().map(Gossip::local_addr))
        .lease_duration(Duration::from_secs(2));
    if number < VOTERS {
        builder = builder.seat(number, VOTERS);
    }
    let gossip = builder.start().await?;
    gossip.ready(Duration::from_secs(30)).await?;
    Ok(gossip)
}

/// Waits for a report from one of these members, and removes that member from the list.
async fn next_holder(reports: &mut Subscription, nodes: &mut Vec<Gossip>) -> Result<Gossip, Error> {
    while let Some(update) = reports.next().await {
        if let TopicUpdate::Message(report) = update
            && let Some(index) = nodes.iter().position(|node| node.id() == report.origin)
        {
            println!("{} runs the job", report.payload.escape_ascii());
            return Ok(nodes.remove(index));
        }
    }
    Err("the observer has stopped".into())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut voters = Vec::new();
    for number in 0..VOTERS {
        voters.push(start(number, &voters).await?);
    }
    let mut reports = voters[0].topic(JOB).subscribe();
    let database = Arc::<Database>::default();
    let mut workers = Vec::new();
    for number in VOTERS..VOTERS + WORKERS {
        let worker = start(number, &voters).await?;
        tokio::spawn(run_job(worker.clone(), Arc::clone(&database)));
        workers.push(worker);
    }

    let first = next_holder(&mut reports, &mut workers).await?;
    first.shutdown().await;
    println!("it crashes, so its lease has to expire");
    let second = next_holder(&mut reports, &mut workers).await?;
    second.leave().await;
    println!("it leaves, which releases its lease");
    let _third = next_holder(&mut reports, &mut workers).await?;

    let latecomer = start(VOTERS + WORKERS, &voters).await?;
    let report = latecomer.keys().get_shared(JOB).ok_or("a ready node has the keys")?;
    println!("a new member reads the last report, from {}", report.value.escape_ascii());
    Ok(())
}

#[test]
fn job_fails_over_after_a_crash_and_a_leave() {
    main().unwrap();
}
