//! Signed and encrypted nodes of two versions, on a network that delivers datagrams after a millisecond.

use std::any::Any;
use std::time::Duration;

/// The encryption key of the cluster.
const ENCRYPTION_KEY: [u8; 32] = [9; 32];

/// A node of either version. Times are in milliseconds, and a node's address is its index.
pub trait Member: Any {
    /// Sets a key, or removes it.
    fn write(
        &mut self,
        now: u64,
        is_shared: bool,
        key: &str,
        value: Option<&[u8]>,
        ttl: Option<Duration>,
    );

    /// Returns the value of a key, whoever owns it.
    fn get(&self, key: &str) -> Option<&[u8]>;

    /// Returns the fingerprints of the members and of the keys.
    fn fingerprints(&self) -> (u64, u64);

    fn live_peers(&self) -> usize;

    fn set_tags(&mut self, now: u64, tags: &[u8]);

    /// Returns whether some member has these tags.
    fn knows_tags(&self, tags: &[u8]) -> bool;

    /// Publishes on the topic to which all nodes subscribe.
    fn publish_hello(&mut self, now: u64);

    /// Returns the number of signatures that were wrong or missing.
    fn refused_signatures(&self) -> u64;

    fn receive(&mut self, now: u64, from: u32, datagram: &mut [u8]);

    /// Handles a timeout that is due, counts the events, and returns the datagrams to send.
    fn poll(&mut self, now: u64, events: &mut Events) -> Vec<(u32, Vec<u8>)>;

    /// Sends the pending requests. `exchange` returns the reply of the node at an address, if it can be reached.
    fn send_requests(&mut self, now: u64, exchange: &mut Exchange<'_>);

    fn serve(&mut self, now: u64, from: u32, frame: &mut [u8]) -> Option<Vec<u8>>;
}

type Exchange<'a> = dyn FnMut(u32, &mut [u8]) -> Option<Vec<u8>> + 'a;

/// What happens to requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Streams {
    #[default]
    Disabled,
    Rejected,
    Open,
}

/// Numbers of events, of all nodes together.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Events {
    pub messages: usize,
    pub gaps: usize,
    pub suspicions: usize,
}

/// Creates a node with an index at a time, which joins through node 0.
pub type Release = fn(u8, u64, Streams) -> Box<dyn Member>;

/// Makes a module for one version of the core.
macro_rules! release {
    ($module:ident, $core:ident) => {
        pub mod $module {
            use std::time::Duration;

            use $core::{
                Config, Epoch, Event, Identity, Instant, Local, MemberEvent, Node, NodeId, Order,
                Scope, SealKey, Suite, Topic, TopicEvent,
            };

            use super::{ENCRYPTION_KEY, Events, Exchange, Member, Streams};

            pub(super) fn at(millis: u64) -> Instant {
                Instant::from_micros(1_000 * millis)
            }

            impl Member for Node<u32> {
                fn write(
                    &mut self,
                    now: u64,
                    is_shared: bool,
                    key: &str,
                    value: Option<&[u8]>,
                    ttl: Option<Duration>,
                ) {
                    let scope = if is_shared { Scope::Shared } else { Scope::Own };
                    match value {
                        Some(value) => {
                            self.set_key(at(now), scope, key.as_bytes(), value, ttl).unwrap()
                        }
                        None => assert!(self.remove_key(at(now), scope, key.as_bytes()).unwrap()),
                    }
                }

                fn get(&self, key: &str) -> Option<&[u8]> {
                    self.keys()
                        .iter()
                        .find(|held| held.key == key.as_bytes())
                        .map(|held| held.value)
                }

                fn fingerprints(&self) -> (u64, u64) {
                    (self.fingerprint(), self.keys().fingerprint())
                }

                fn live_peers(&self) -> usize {
                    self.live_peer_count()
                }

                fn set_tags(&mut self, now: u64, tags: &[u8]) {
                    self.set_meta(at(now), tags).unwrap();
                }

                fn knows_tags(&self, tags: &[u8]) -> bool {
                    self.members().any(|member| member.meta() == tags)
                }

                fn publish_hello(&mut self, now: u64) {
                    self.publish(at(now), Topic::new("news"), b"hello", Order::Fifo).unwrap();
                }

                fn refused_signatures(&self) -> u64 {
                    self.stats().proofs.forged + self.stats().proofs.missing
                }

                fn receive(&mut self, now: u64, from: u32, datagram: &mut [u8]) {
                    _ = self.handle_datagram(at(now), &from, datagram);
                }

                fn poll(&mut self, now: u64, events: &mut Events) -> Vec<(u32, Vec<u8>)> {
                    if self.poll_timeout().is_some_and(|due| due <= at(now)) {
                        self.handle_timeout(at(now));
                    }
                    while let Some(event) = self.poll_event() {
                        match event {
                            Event::Topic(TopicEvent::Published { .. }) => events.messages += 1,
                            Event::Topic(TopicEvent::Gap { .. }) => events.gaps += 1,
                            Event::Member(MemberEvent::Suspected { .. }) => events.suspicions += 1,
                            _ => {}
                        }
                    }
                    let mut buf = [0; 1_500];
                    let next = || {
                        self.poll_transmit(at(now), &mut buf)
                            .map(|sent| (sent.to, sent.bytes.to_vec()))
                    };
                    std::iter::from_fn(next).collect()
                }

                fn send_requests(&mut self, now: u64, exchange: &mut Exchange<'_>) {
                    let mut frame = Vec::new();
                    while let Some(request) = self.poll_request(at(now), &mut frame) {
                        match exchange(request.to, &mut frame) {
                            Some(mut reply) => {
                                _ = self.handle_reply(at(now), request.id, &mut reply)
                            }
                            None => self.handle_request_failed(at(now), request.id),
                        }
                    }
                }

                fn serve(&mut self, now: u64, from: u32, frame: &mut [u8]) -> Option<Vec<u8>> {
                    let mut reply = Vec::new();
                    self.handle_request(at(now), &from, frame, &mut reply).ok()?;
                    Some(reply)
                }
            }

            pub fn node(index: u8, now: u64, streams: Streams) -> Box<dyn Member> {
                start(index, now, streams, |local, config| {
                    Node::new(at(now), local, config, [index; 32]).unwrap()
                })
            }

            pub(super) fn start(
                index: u8,
                now: u64,
                streams: Streams,
                build: impl FnOnce(Local<u32>, Config) -> Node<u32>,
            ) -> Box<dyn Member> {
                let local = Local::new(NodeId::from_u128(0), Epoch::default(), u32::from(index));
                let local = local
                    .signed(Identity::new([index; 32]))
                    .key_ring(SealKey::new(Suite::default(), ENCRYPTION_KEY));
                let config = Config::lan()
                    .with(|config| config.requests.enabled = streams != Streams::Disabled);
                let mut node = build(local, config);
                node.subscribe(Topic::new("news"));
                node.set_wall_clock(at(now), 1_700_000_000_000 + now);
                node.join(at(now), [0]);
                Box::new(node)
            }
        }
    };
}

release!(old, released);
release!(current, present);

/// Creates a node of the current version without keys and topics.
pub fn light(index: u8, now: u64, streams: Streams) -> Box<dyn Member> {
    current::start(index, now, streams, |local, config| {
        present::Node::builder(local, config).seal().build(current::at(now), [index; 32]).unwrap()
    })
}

#[derive(Default)]
pub struct Cluster {
    pub now: u64,
    pub nodes: Vec<Box<dyn Member>>,
    /// The nodes that neither send nor receive.
    pub cut_off: Vec<usize>,
    /// The datagrams that node 0 can send per millisecond, and those that wait.
    pub first_uplink: Option<usize>,
    queued: Vec<(u32, Vec<u8>)>,
    pub events: Events,
    streams: Streams,
}

impl Cluster {
    /// Returns nodes of these releases that have known each other for some seconds.
    pub fn of(releases: &[Release]) -> Self {
        Self::with_streams(releases, Streams::Disabled)
    }

    pub fn with_streams(releases: &[Release], streams: Streams) -> Self {
        let mut cluster = Self { streams, ..Self::default() };
        for &release in releases {
            cluster.add(release);
        }
        cluster.run_for(10_000);
        assert!(cluster.nodes.iter().all(|node| node.live_peers() == releases.len() - 1));
        cluster
    }

    pub fn add(&mut self, release: Release) {
        self.nodes.push(release(self.nodes.len() as u8, self.now, self.streams));
    }

    /// Returns a node of the current version, and its time.
    pub fn current(&mut self, index: usize) -> (&mut present::Node<u32>, present::Instant) {
        let node: &mut dyn Any = &mut *self.nodes[index];
        (node.downcast_mut().unwrap(), present::Instant::from_micros(1_000 * self.now))
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut_off.contains(&from) || self.cut_off.contains(&to)
    }

    pub fn send_requests(&mut self, from: usize) {
        let mut client = self.nodes.remove(from);
        client.send_requests(self.now, &mut |to, frame| {
            let to = to as usize;
            if self.streams != Streams::Open || self.is_cut(from, to) {
                return None;
            }
            // Removing the client has shifted the nodes after it.
            let server = if to > from { to - 1 } else { to };
            self.nodes[server].serve(self.now, from as u32, frame)
        });
        self.nodes.insert(from, client);
    }

    pub fn run_for(&mut self, millis: u64) {
        for _ in 0..millis {
            for node in 0..self.nodes.len() {
                self.send_requests(node);
            }
            let mut sent: Vec<_> =
                self.nodes.iter_mut().map(|node| node.poll(self.now, &mut self.events)).collect();
            if let Some(rate) = self.first_uplink {
                self.queued.append(&mut sent[0]);
                sent[0].extend(self.queued.drain(..rate.min(self.queued.len())));
            }
            self.now += 1;
            for (from, datagrams) in sent.into_iter().enumerate() {
                for (to, mut datagram) in datagrams {
                    if !self.is_cut(from, to as usize) {
                        self.nodes[to as usize].receive(self.now, from as u32, &mut datagram);
                    }
                }
            }
        }
    }
}
