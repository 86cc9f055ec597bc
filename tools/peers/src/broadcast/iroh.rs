//! Nodes of iroh-gossip, the state machine alone, on one topic over simulated QUIC.

use std::time::Duration;

use gossip_sim::{Network, Traffic};
use iroh_gossip::TopicId;
use iroh_gossip::proto::state::MessageKind;
use iroh_gossip::proto::{Command, Config, Event, InEvent, OutEvent, PeerData, Scope, State};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::time::Instant;

use super::run::{Heard, Report, Speakers, number};
use super::streams::{IDLE_TIMEOUT, Streams};
use crate::Error;
use crate::simulated::{Air, Nodes};

pub(crate) const TOPIC: TopicId = TopicId::from_bytes([0; 32]);

/// Bytes that a message has more than its frame: a stream names the topic once, and a frame its length.
const TOPIC_LESS_LENGTH: usize = 32 - 4;

/// A cluster of nodes on the topic.
pub(crate) struct IrohSpeakers {
    pub(crate) nodes: Vec<State<u32, SmallRng>>,
    pub(crate) streams: Streams,
    pub(crate) heard: Heard,
    /// The size of all active views together.
    pub(crate) neighbors: usize,
    /// The origin of time.
    origin: Instant,
    entropy: SmallRng,
}

impl IrohSpeakers {
    /// Starts a cluster that begins to join through node 0.
    pub(super) fn start(size: u32, network: Network, seed: u64) -> Self {
        let mut this = Self::new(size, network, seed, IDLE_TIMEOUT);
        (0..size).for_each(|_| this.add(1));
        this
    }

    /// Creates a cluster without nodes, which has room for `size`.
    pub(crate) fn new(size: u32, network: Network, seed: u64, idle_timeout: Duration) -> Self {
        Self {
            nodes: Vec::new(),
            streams: Streams::new(Air::new(size, network, seed), idle_timeout),
            heard: Heard::default(),
            neighbors: 0,
            origin: Instant::now(),
            entropy: SmallRng::seed_from_u64(seed),
        }
    }

    /// Starts a node, which joins through the first `seeds` of the earlier ones.
    pub(crate) fn add(&mut self, seeds: u32) {
        let (number, rng) = (self.nodes.len() as u32, SmallRng::from_rng(&mut self.entropy));
        self.nodes.push(State::new(number, PeerData::default(), Config::default(), rng));
        let join = Command::Join((0..seeds.min(number)).collect());
        self.handle(number, InEvent::Command(TOPIC, join));
    }

    fn handle(&mut self, node: u32, event: InEvent<u32>) {
        let Self { nodes, streams, heard, neighbors, origin, .. } = self;
        let at = streams.air.now();
        if let InEvent::RecvMessage(from, message) = &event {
            streams.on_received(*from, node);
            heard.copies += u64::from(matches!(message.kind(), MessageKind::Data));
        }
        let now = *origin + Duration::from_micros(at);
        for event in nodes[node as usize].handle(event, now, None) {
            match event {
                OutEvent::SendMessage(to, message) => {
                    let len = message.size().expect("it can be encoded") - TOPIC_LESS_LENGTH;
                    streams.send(node, to, len, InEvent::RecvMessage(node, message));
                }
                OutEvent::EmitEvent(_, Event::Received(message)) => {
                    let number = number(&message.content);
                    heard.reports.extend(number.map(|number| Report { number, at }));
                }
                OutEvent::EmitEvent(_, Event::NeighborUp(_)) => *neighbors += 1,
                OutEvent::EmitEvent(_, Event::NeighborDown(_)) => *neighbors -= 1,
                OutEvent::ScheduleTimer(after, timer) => {
                    let at = streams.air.after(after);
                    streams.air.schedule(at, (node, InEvent::TimerExpired(timer)));
                }
                OutEvent::DisconnectPeer(peer) => streams.close(node, peer),
                OutEvent::PeerData(..) => {}
            }
        }
    }
}

impl Nodes for IrohSpeakers {
    fn run_for(&mut self, duration: Duration) {
        let end = self.streams.air.after(duration);
        while let Some((node, event)) = self.streams.next(end) {
            self.handle(node, event);
        }
    }

    fn traffic(&self, number: usize) -> Traffic {
        self.streams.air.traffic(number)
    }
}

impl Speakers for IrohSpeakers {
    fn publish(&mut self, sender: u32, payload: &[u8]) -> Result<(), Error> {
        let broadcast = Command::Broadcast(payload.to_vec().into(), Scope::Swarm);
        self.handle(sender, InEvent::Command(TOPIC, broadcast));
        Ok(())
    }

    fn heard(self) -> Heard {
        self.heard
    }
}
