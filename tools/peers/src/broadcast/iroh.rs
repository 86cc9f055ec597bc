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
use super::streams::Streams;
use crate::Error;
use crate::simulated::{Air, Nodes};

const TOPIC: TopicId = TopicId::from_bytes([0; 32]);

/// Bytes that a message has more than its frame: a stream names the topic once, and a frame its length.
const TOPIC_LESS_LENGTH: usize = 32 - 4;

/// A cluster of nodes, which join the topic through node 0.
pub(super) struct IrohSpeakers {
    nodes: Vec<State<u32, SmallRng>>,
    streams: Streams,
    /// The origin of time.
    origin: Instant,
    heard: Heard,
}

impl IrohSpeakers {
    /// Starts a cluster that begins to join.
    pub(super) fn start(size: u32, network: Network, seed: u64) -> Self {
        let mut seeds = SmallRng::seed_from_u64(seed);
        let mut node = |number| {
            let rng = SmallRng::from_rng(&mut seeds);
            State::new(number, PeerData::default(), Config::default(), rng)
        };
        let mut this = Self {
            nodes: (0..size).map(&mut node).collect(),
            streams: Streams::new(Air::new(size, network, seed)),
            origin: Instant::now(),
            heard: Heard::default(),
        };
        for number in 0..size {
            let seeds = if number == 0 { Vec::new() } else { vec![0] };
            this.handle(number, InEvent::Command(TOPIC, Command::Join(seeds)));
        }
        this
    }

    fn handle(&mut self, node: u32, event: InEvent<u32>) {
        let Self { nodes, streams, origin, heard } = self;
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
                OutEvent::ScheduleTimer(after, timer) => {
                    let at = streams.air.after(after);
                    streams.air.schedule(at, (node, InEvent::TimerExpired(timer)));
                }
                OutEvent::DisconnectPeer(peer) => streams.close(node, peer),
                OutEvent::EmitEvent(..) | OutEvent::PeerData(..) => {}
            }
        }
    }
}

impl Nodes for IrohSpeakers {
    fn run_for(&mut self, duration: Duration) {
        let end = self.streams.air.after(duration);
        while let Some((node, event)) = self.streams.air.next(end) {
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
