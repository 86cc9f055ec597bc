//! The process of a member, with the default configuration, and the lines in which it reports.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ExitCode, Stdio};
use std::sync::mpsc::Sender;
use std::time::Instant;
use std::{env, thread};

use gossip_tokio::Swarm;
use gossip_tokio::swarm::{Event, Events, Update};
use testkit::namespace::Namespace;

use crate::network::SEED;

/// Environment variable of a member's process: `seed` or `joiner`.
pub(crate) const ROLE: &str = "GOSSIP_NAT_ROLE";

pub(crate) const PAYLOADS: usize = 200;
const PAYLOAD_BYTES: usize = 128 << 10;

/// What a member reports.
pub(crate) enum Report {
    /// It has its first peer.
    Joined,
    /// It has the intact payload with this number.
    Payload(usize),
    /// The swarm has reported lost messages.
    Gap,
}

/// A running process. It ends when this is dropped.
pub(crate) struct Member(Child);

impl Member {
    /// Starts a process, whose reports go to `reports` with its number and their time.
    pub(crate) fn start(
        namespace: &Namespace,
        role: &str,
        number: usize,
        reports: Sender<(usize, Instant, Report)>,
    ) -> Self {
        let mut command = namespace.command(env::current_exe().expect("this program has a path"));
        command.env(ROLE, role);
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        let forward = move |line: String| reports.send((number, Instant::now(), parse(&line)));
        thread::spawn(move || lines.map_while(Result::ok).try_for_each(forward));
        Self(process)
    }

    /// Has the member publish all payloads, as fast as the swarm takes them.
    pub(crate) fn publish(&mut self) {
        writeln!(self.0.stdin.as_mut().expect("it is piped")).expect("the member runs");
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn parse(line: &str) -> Report {
    match line {
        "joined" => Report::Joined,
        "gap" => Report::Gap,
        number => Report::Payload(number.parse().expect("a member prints nothing else")),
    }
}

/// Runs a member until its input ends. A line makes it the publisher.
pub(crate) fn run(role: &str) -> ExitCode {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().expect("a runtime starts");
    let builder = gossip_tokio::swarm("0.0.0.0:7946").insecure().name("nat");
    let builder = builder.seeds((role != "seed").then_some(SEED));
    let swarm = runtime.block_on(async { builder.start().await }).expect("the member starts");
    runtime.spawn(report(swarm.clone(), swarm.events()));
    for _ in io::stdin().lines().map_while(Result::ok) {
        runtime.spawn(publish(swarm.clone()));
    }
    ExitCode::SUCCESS
}

async fn publish(swarm: Swarm) {
    for number in 0..PAYLOADS {
        swarm.publish(payload(number)).await.expect("the member runs");
    }
}

async fn report(swarm: Swarm, mut events: Events) {
    swarm.until(|core| core.contacts().count() > 0).await;
    println!("joined");
    while let Some(update) = events.next().await {
        match update {
            Update::Event(Event::Message(message)) => {
                let number = usize::from(message.payload[0]);
                assert!(message.payload[..] == payload(number), "payload {number} is damaged");
                println!("{number}");
            }
            Update::Event(Event::Gap { .. }) | Update::Lagged { .. } => println!("gap"),
            _ => {}
        }
    }
}

fn payload(number: usize) -> Vec<u8> {
    vec![u8::try_from(number).expect("there are few"); PAYLOAD_BYTES]
}
