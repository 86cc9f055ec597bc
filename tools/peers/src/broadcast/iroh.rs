//! Nodes of iroh-gossip, the state machine alone, on one topic over simulated QUIC.

use std::time::Duration;

use gossip_sim::{Network, Traffic};
use iroh_gossip::TopicId;
use iroh_gossip::proto::state::MessageKind;
use iroh_gossip::proto::{Command, Config, Event, InEvent, OutEvent, PeerData, Scope, State};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::time::Instant;

use super::run::{Broadcaster, Received, Report, number};
use super::streams::{IDLE_TIMEOUT, Streams};
use crate::Error;
use crate::simulated::{Net, Nodes};

pub(crate) const TOPIC: TopicId = TopicId::from_bytes([0; 32]);

/// Bytes by which a message exceeds its frame: a stream sends the topic only once, and each frame has a length prefix.
const MESSAGE_OVERHEAD: usize = 32 - 4;

/// A cluster of nodes on the topic.
pub(crate) struct IrohCluster {
    pub(crate) nodes: Vec<State<u32, SmallRng>>,
    pub(crate) streams: Streams,
    pub(crate) received: Received,
    /// The size of all active views together.
    pub(crate) neighbors: usize,
    /// Time zero.
    origin: Instant,
    entropy: SmallRng,
}

impl IrohCluster {
    /// Starts a cluster that begins to join through node 0.
    pub(super) fn start(size: u32, network: Network, seed: u64) -> Self {
        let mut this = Self::new(size, network, seed, IDLE_TIMEOUT);
        for _ in 0..size {
            this.add(1);
        }
        this
    }

    /// Creates a cluster without nodes, which has room for `size`.
    pub(crate) fn new(size: u32, network: Network, seed: u64, idle_timeout: Duration) -> Self {
        Self {
            nodes: Vec::new(),
            streams: Streams::new(Net::new(size, network, seed), idle_timeout),
            received: Received::default(),
            neighbors: 0,
            origin: Instant::now(),
            entropy: SmallRng::seed_from_u64(seed),
        }
    }

    /// Starts a node, which joins through the first `seeds` of the earlier ones.
    pub(crate) fn add(&mut self, seeds: u32) {
        let number = self.nodes.len() as u32;
        let rng = SmallRng::from_rng(&mut self.entropy);
        self.nodes.push(State::new(number, PeerData::default(), Config::default(), rng));
        let join = Command::Join((0..seeds.min(number)).collect());
        self.handle(number, InEvent::Command(TOPIC, join));
    }

    fn handle(&mut self, node: u32, event: InEvent<u32>) {
        let Self { nodes, streams, received, neighbors, origin, .. } = self;
        let at = streams.net.now();
        if let InEvent::RecvMessage(from, message) = &event {
            streams.on_received(*from, node);
            if matches!(message.kind(), MessageKind::Data) {
                received.copies += 1;
            }
        }
        let now = *origin + Duration::from_micros(at);
        for event in nodes[node as usize].handle(event, now, None) {
            match event {
                OutEvent::SendMessage(to, message) => {
                    let len = message.size().expect("it can be encoded") - MESSAGE_OVERHEAD;
                    streams.send(node, to, len, InEvent::RecvMessage(node, message));
                }
                OutEvent::EmitEvent(_, Event::Received(message)) => {
                    if let Some(number) = number(&message.content) {
                        received.reports.push(Report { number, at });
                    }
                }
                OutEvent::EmitEvent(_, Event::NeighborUp(_)) => *neighbors += 1,
                OutEvent::EmitEvent(_, Event::NeighborDown(_)) => *neighbors -= 1,
                OutEvent::ScheduleTimer(after, timer) => {
                    let at = streams.net.after(after);
                    streams.net.schedule(at, (node, InEvent::TimerExpired(timer)));
                }
                OutEvent::DisconnectPeer(peer) => streams.close(node, peer),
                OutEvent::PeerData(..) => {}
            }
        }
    }
}

impl Nodes for IrohCluster {
    fn run_for(&mut self, duration: Duration) {
        let end = self.streams.net.after(duration);
        while let Some((node, event)) = self.streams.next(end) {
            self.handle(node, event);
        }
    }

    fn traffic(&self, number: usize) -> Traffic {
        self.streams.net.traffic(number)
    }
}

impl Broadcaster for IrohCluster {
    fn publish(&mut self, sender: u32, payload: &[u8]) -> Result<(), Error> {
        let broadcast = Command::Broadcast(payload.to_vec().into(), Scope::Swarm);
        self.handle(sender, InEvent::Command(TOPIC, broadcast));
        Ok(())
    }

    fn received(self) -> Received {
        self.received
    }
}
