//! The process of a host: one node, which reports its view.

use std::process::ExitCode;
use std::{env, io, thread};

use gossip_core::{Config, NodeId};
use gossip_driver::{Builder, Event, Gossip, Member, MemberEvent, Update};

use crate::adapters;
use crate::world::TIMEOUT;

/// Environment variable of a host's process: its number.
pub(crate) const HOST: &str = "GOSSIP_HOST";

/// The command that starts the node of a scenario.
pub(crate) const START: &str = "start";

/// The command that starts a node on all addresses. Its arguments are the advertised address and a seed.
pub(crate) const JOIN: &str = "join";

/// Like [`JOIN`], with a transport as the first argument. The node then sends [`GREETING`] reliably to its seed.
pub(crate) const GREET: &str = "greet";

pub(crate) const GREETING: &[u8] = b"hello";

/// Returns the number of this host, if the process is one.
pub(crate) fn number() -> Option<usize> {
    env::var(HOST).ok()?.parse().ok()
}

/// Starts a node for each [`START`], [`JOIN`] or [`GREET`], in place of the previous one, until the input ends.
pub(crate) fn run(number: usize) -> ExitCode {
    let mut node = None;
    for line in io::stdin().lines().map_while(Result::ok) {
        match Vec::from_iter(line.split(' '))[..] {
            [START] => node = Some(start(number)),
            [JOIN, advertised, seed] => node = Some(join(advertised, seed)),
            [GREET, transport, advertised, seed] => node = Some(greet(transport, advertised, seed)),
            _ => panic!("unknown command `{line}`"),
        }
    }
    drop(node);
    ExitCode::SUCCESS
}

fn join(advertised: &str, seed: &str) -> Gossip {
    let builder = Builder::new("0.0.0.0:0", adapters::ALL[0]).insecure().config(Config::local());
    builder.advertise(advertised).seeds([seed]).start().expect("the node starts")
}

fn greet(transport: &str, advertised: &str, seed: &str) -> Gossip {
    let node =
        start_over(transport, gossip_tokio::bind("0.0.0.0:0").advertise(advertised).seeds([seed]));
    node.ready(TIMEOUT).wait().expect("the node joins");
    let seed = node.members().into_iter().find(|member| member.id() != node.id());
    let seed = seed.expect("the seed is a member");
    node.send_reliable(seed.id(), GREETING, TIMEOUT).wait().expect("the seed acks");
    node
}

/// Starts a node that gossips over `udp` or `tcp`.
pub(crate) fn start_over(transport: &str, builder: gossip_tokio::Builder) -> Gossip {
    let builder = if transport == "tcp" { builder.over(gossip_tokio::Tcp::new()) } else { builder };
    adapters::RUNTIME.block_on(async { builder.insecure().start().await }).expect("the node starts")
}

fn start(number: usize) -> Gossip {
    let start = adapters::ALL[number % adapters::ALL.len()];
    let builder =
        Builder::new(format!("{}:7946", address(number)), start).insecure().id(id(number));
    let node = builder.start().expect("the node starts");
    let mut events = node.events();
    thread::spawn(move || events.iter().for_each(|update| report_members(&update)));
    if number > 0 {
        drop(node.join([format!("{}:7946", address(0))]));
    }
    node
}

/// Prints one line per member: its id and status.
fn report_members(update: &Update) {
    match update {
        Update::Snapshot(members) => members.iter().for_each(report_member),
        Update::Event(
            Event::Member(MemberEvent::Up { member })
            | Event::Member(MemberEvent::Updated { member, .. })
            | Event::Member(MemberEvent::Suspected { member })
            | Event::Member(MemberEvent::Refuted { member })
            | Event::Member(MemberEvent::Failed { member, .. })
            | Event::Member(MemberEvent::Left { member }),
        ) => report_member(member),
        _ => {}
    }
}

fn report_member(member: &Member) {
    println!("{} {:?}", member.id(), member.status());
}

/// Returns the id of a host's node.
pub(crate) fn id(number: usize) -> NodeId {
    NodeId::from_u128(number as u128 + 1)
}

/// Returns the address of a host's node, which is alone in its namespace.
pub(crate) fn address(number: usize) -> String {
    format!("10.0.0.{}", number + 1)
}
