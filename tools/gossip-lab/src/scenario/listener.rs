//! An application that records broadcasts, and helpers that publish them.

use gossip_core::{Config, Event, Instant, Order, Topic, TopicEvent};

use super::{Conditions, Error};
use gossip_sim::raw::Random;
use gossip_sim::{App, Cx, Sim};

/// Bytes of a payload.
const PAYLOAD: usize = 64;

/// Returns the topic of all the lab's messages.
pub(super) fn topic() -> Topic {
    Topic::new("lab")
}

/// A message that a node reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    /// The number of the message.
    pub(super) number: u32,
    pub(super) hops: u8,
    pub(super) at: Instant,
}

/// A node that records what it receives on the lab's topic.
#[derive(Default)]
pub(super) struct Listener {
    /// All messages in the order of the reports.
    pub(super) received: Vec<Received>,
}

impl Listener {
    pub(super) fn new(cx: &mut Cx<'_>) -> Self {
        cx.subscribe(topic());
        Self::default()
    }
}

impl App for Listener {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        let Event::Topic(TopicEvent::Published { hops, payload, .. }) = event else { return };
        let Some(number) = number(payload) else { return };
        self.received.push(Received { number, hops: *hops, at: cx.now() });
    }
}

/// Returns a converged cluster of listeners, formed without loss.
pub(super) fn cluster(
    conditions: Conditions,
    seed: u64,
    nodes: usize,
    config: &Config,
) -> Result<Sim, Error> {
    conditions.settled_apps(seed, nodes, config, Listener::new)
}

/// Crashes a fraction of the nodes at once, except the node `spared`. Returns the victims.
pub(super) fn crash(sim: &mut Sim, share: f64, spared: usize, random: &mut Random) -> Vec<usize> {
    let count = ((sim.len() as f64 * share) as usize).min(sim.len() - 1);
    let mut victims = Vec::new();
    for _ in 0..count {
        let victim = draw_other(sim, spared, random);
        sim.crash(victim);
        victims.push(victim);
    }
    victims
}

/// Returns a random running node other than `spared`. There must be one.
pub(super) fn draw_other(sim: &Sim, spared: usize, random: &mut Random) -> usize {
    loop {
        let node = draw(sim, random);
        if node != spared {
            return node;
        }
    }
}

/// Returns a random running node.
pub(super) fn draw(sim: &Sim, random: &mut Random) -> usize {
    loop {
        let node = random.below(sim.len() as u64) as usize;
        if sim.is_present(node) {
            return node;
        }
    }
}

/// A message that was published.
#[derive(Clone, Copy, Debug)]
pub(super) struct Published {
    pub(super) sender: usize,
    pub(super) at: Instant,
}

/// Publishes the message with this number from a node.
pub(super) fn publish(sim: &mut Sim, sender: usize, number: usize) -> Result<Published, Error> {
    let mut payload = [0; PAYLOAD];
    payload[..4].copy_from_slice(&(number as u32).to_le_bytes());
    let at = sim.now();
    sim.command(sender, |node, now| node.publish(now, topic(), &payload, Order::Fifo))
        .map(|_| Published { sender, at })
        .map_err(|error| format!("node {sender}, message {number}: {error}"))
}

/// Returns the number in a payload of [`publish`].
pub(super) fn number(payload: &[u8]) -> Option<u32> {
    payload.first_chunk().copied().map(u32::from_le_bytes)
}
