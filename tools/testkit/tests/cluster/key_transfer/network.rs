//! A cluster in virtual time, whose last node sits behind a low-bandwidth downlink.

use std::collections::VecDeque;
use std::mem::take;
use std::time::Duration;

use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId, Request};

/// The resolution of time, and the latency of all links.
const STEP: Duration = Duration::from_millis(5);

/// Number of steps for which datagrams may queue on the downlink. Further ones are dropped.
const QUEUE_STEPS: usize = 20;

struct Datagram {
    from: usize,
    to: usize,
    bytes: Vec<u8>,
}

/// A request or its reply, in transit.
struct Stream {
    client: usize,
    request: Request<u32>,
    is_reply: bool,
    frame: Vec<u8>,
    /// Number of bytes that have yet to cross the downlink.
    left: usize,
}

impl Stream {
    /// Returns the sender and the receiver of the frame.
    fn ends(&self) -> (usize, usize) {
        let server = self.request.to as usize;
        if self.is_reply { (server, self.client) } else { (self.client, server) }
    }
}

/// Nodes at the addresses 0, 1, 2 and so on. Datagrams go first on the downlink, and streams share the rest equally.
pub(crate) struct Network {
    pub(crate) nodes: Vec<Node<u32>>,
    pub(crate) now: Instant,
    /// Number of bytes that have crossed the downlink.
    pub(crate) carried: usize,
    /// Whether a stream from a client to a server hangs.
    pub(crate) hangs: Box<dyn Fn(usize, usize) -> bool>,
    /// The node behind the downlink, and the bytes that the link carries per step.
    downlink: Option<(usize, usize)>,
    /// Number of bytes that the downlink may still carry.
    credit: usize,
    queue: VecDeque<Datagram>,
    streams: Vec<Stream>,
}

impl Network {
    /// Returns a cluster of nodes on fast links.
    pub(crate) fn new(count: usize) -> Self {
        let mut network = Self {
            nodes: Vec::new(),
            now: Instant::ORIGIN,
            carried: 0,
            hangs: Box::new(|_, _| false),
            downlink: None,
            credit: 0,
            queue: VecDeque::new(),
            streams: Vec::new(),
        };
        (0..count).for_each(|_| network.add());
        network.run_for(Duration::from_secs(5));
        network
    }

    /// Lets a node join behind a downlink. Returns its index.
    pub(crate) fn add_behind(&mut self, bytes_per_second: usize) -> usize {
        let index = self.nodes.len();
        self.downlink = Some((index, bytes_per_second * STEP.as_millis() as usize / 1_000));
        self.add();
        index
    }

    fn add(&mut self) {
        let index = self.nodes.len() as u8;
        let id = NodeId::from_u128(u128::from(index) + 1);
        let local = Local::new(id, Epoch::new(1).unwrap(), index.into());
        let mut node = Node::new(self.now, local, Config::lan(), [index; 32]).unwrap();
        node.join(self.now, [0]);
        self.nodes.push(node);
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        self.run_until(time, |network| network.now >= end);
    }

    /// Runs until a condition holds, and returns how long that took. Panics after `limit`.
    #[track_caller]
    pub(crate) fn run_until(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Duration {
        let begin = self.now;
        while !is_done(self) {
            let keys = self.nodes.iter().map(|node| node.keys().records());
            assert!(self.now < begin + limit, "keys after {limit:?}: {:?}", Vec::from_iter(keys));
            self.step();
        }
        self.now.saturating_duration_since(begin)
    }

    fn step(&mut self) {
        let datagrams: Vec<_> = (0..self.nodes.len()).flat_map(|index| self.poll(index)).collect();
        self.now = self.now + STEP;
        let (slow, per_step) = self.downlink.unwrap_or((usize::MAX, 0));
        self.credit += per_step;
        for datagram in datagrams {
            if datagram.to != slow {
                self.deliver(datagram);
            } else if self.queued() + datagram.bytes.len() <= QUEUE_STEPS * per_step {
                self.queue.push_back(datagram);
            }
        }
        while self.queue.front().is_some_and(|first| first.bytes.len() <= self.credit) {
            let datagram = self.queue.pop_front().unwrap();
            self.credit -= datagram.bytes.len();
            self.carried += datagram.bytes.len();
            self.deliver(datagram);
        }
        let spare = if self.queue.is_empty() { take(&mut self.credit) } else { 0 };
        self.move_streams(slow, spare);
    }

    fn queued(&self) -> usize {
        self.queue.iter().map(|datagram| datagram.bytes.len()).sum()
    }

    /// Drains the outputs of a node, and returns its datagrams.
    fn poll(&mut self, from: usize) -> Vec<Datagram> {
        let (node, now) = (&mut self.nodes[from], self.now);
        if node.poll_timeout().is_some_and(|at| at <= now) {
            node.handle_timeout(now);
        }
        let mut frame = Vec::new();
        while let Some(request) = node.poll_request(now, &mut frame) {
            let (left, frame) = (frame.len(), take(&mut frame));
            self.streams.push(Stream { client: from, request, is_reply: false, frame, left });
        }
        while node.poll_event().is_some() {}
        let mut buf = [0; 1_200];
        let next = || {
            let sent = node.poll_transmit(now, &mut buf)?;
            Some(Datagram { from, to: sent.to as usize, bytes: sent.bytes.to_vec() })
        };
        std::iter::from_fn(next).collect()
    }

    fn deliver(&mut self, Datagram { from, to, mut bytes }: Datagram) {
        _ = self.nodes[to].handle_datagram(self.now, &(from as u32), &mut bytes);
    }

    /// Moves all streams on. Those to the `slow` node share `spare` bytes.
    fn move_streams(&mut self, slow: usize, spare: usize) {
        let mut streams = take(&mut self.streams);
        streams.retain(|it| {
            self.now < it.request.deadline && !(self.hangs)(it.client, it.request.to as usize)
        });
        let share = spare / streams.iter().filter(|it| it.ends().1 == slow).count().max(1);
        for mut stream in streams {
            let is_slow = stream.ends().1 == slow;
            let moved = if is_slow { stream.left.min(share) } else { stream.left };
            stream.left -= moved;
            self.carried += if is_slow { moved } else { 0 };
            if stream.left > 0 {
                self.streams.push(stream);
            } else {
                self.arrive(stream);
            }
        }
    }

    fn arrive(&mut self, mut stream: Stream) {
        let (from, to) = stream.ends();
        let (node, mut reply) = (&mut self.nodes[to], Vec::new());
        if stream.is_reply {
            _ = node.handle_reply(self.now, stream.request.id, &mut stream.frame);
        } else if node
            .handle_request(self.now, &(from as u32), &mut stream.frame, &mut reply)
            .is_ok()
        {
            self.streams.push(Stream { is_reply: true, left: reply.len(), frame: reply, ..stream });
        }
    }
}
