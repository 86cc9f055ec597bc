//! A test driver that checks a node's invariants after every call.

use std::time::Duration;

use gossip_core::events::ConnectionOutcome;
use gossip_core::{
    Address, Delivery, Event, Incarnation, Instant, Member, Node, NodeId, Order, Reject, Request,
    RequestId, Scope, Stats, Topic,
};

/// Number of bytes that every datagram and frame reserves for encryption.
const ENCRYPTION_RESERVE: usize = 44;

/// The part of that reserve that the checksum uses.
const CHECKSUM: usize = 4;

/// Length of an envelope.
const ENVELOPE: usize = 9;

/// The smallest MTU. The reserve for encryption never reduces a datagram's limit below it.
const MIN_MTU: usize = 116;

/// The smallest MTU for encryption.
pub(crate) const MIN_ENCRYPTED_MTU: usize = 156;

/// Number of bytes at the start of a frame that name its sender.
const FRAME_HEADER: usize = 17;

/// Number of outputs of one call that counts as endless.
const MAX_OUTPUTS: usize = 200_000;

/// Length of the shortest message that can trigger a datagram.
const MIN_MESSAGE_LEN: usize = 6;

/// Maximum number of records that a node spreads as rumours at a time.
const MAX_HOT_RECORDS: usize = 48;

/// Number of datagrams that one call may send besides rumours, bulk data and responses.
const MAX_OTHER_DATAGRAMS: usize = 24;

/// A call into a node.
#[derive(Clone, Debug)]
pub enum Input<A = u32> {
    Datagram { from: A, bytes: Vec<u8> },
    Request { from: A, frame: Vec<u8> },
    Reply { id: RequestId, frame: Vec<u8> },
    JoinReply { from: A, request: Vec<u8>, frame: Vec<u8> },
    Failed { id: RequestId },
    Connection { id: RequestId, outcome: ConnectionOutcome },
    Timeout,
    Drain,
    Join { seeds: Vec<A> },
    SetSeeds { seeds: Vec<A> },
    SetMeta { meta: Vec<u8> },
    SetAddress { address: A },
    SetKey { scope: Scope, key: Vec<u8>, value: Vec<u8>, ttl: Option<Duration> },
    RemoveKey { scope: Scope, key: Vec<u8> },
    Publish { topic: Topic, payload: Vec<u8>, order: Order },
    Subscribe { topic: Topic },
    Unsubscribe { topic: Topic },
    Send { to: NodeId, payload: Vec<u8>, delivery: Delivery },
    Forget { id: NodeId },
    Leave,
}

impl<A> Input<A> {
    /// Returns the number of bytes that this input carries from another node.
    pub fn received_bytes(&self) -> usize {
        match self {
            Self::Datagram { bytes, .. } => bytes.len(),
            Self::Request { frame, .. }
            | Self::Reply { frame, .. }
            | Self::JoinReply { frame, .. } => frame.len(),
            _ => 0,
        }
    }
}

/// The outputs of a call.
#[derive(Debug)]
pub struct Outputs<A = u32> {
    pub result: Result<(), Reject>,
    /// The reply to a request.
    pub reply: Vec<u8>,
    pub transmits: Vec<(A, Vec<u8>)>,
    pub requests: Vec<(Request<A>, Vec<u8>)>,
    pub events: Vec<Event<A>>,
}

/// A node and the state of its driver.
#[derive(Clone)]
pub struct Driven<A = u32> {
    pub node: Node<A>,
    /// The requests in flight.
    pub in_flight: Vec<RequestId>,
    /// The log of all calls. Set it to `Some` to enable logging.
    pub log: Option<Vec<(Instant, Input<A>)>>,
    /// The time of the last call.
    now: Instant,
    /// Set if a call ever came later than the node asked for.
    was_late: bool,
    /// Set if the outputs of an earlier call have not been drained.
    has_undrained_output: bool,
    /// The number of calls, and of bytes that they carried, since the node was last drained.
    calls: usize,
    received: usize,
    /// The members at the last check, and the fingerprint of the member list.
    known: Vec<(NodeId, Incarnation)>,
    fingerprint: Option<u64>,
    buf: Vec<u8>,
}

impl<A: Address> Driven<A> {
    pub fn new(now: Instant, node: Node<A>) -> Self {
        Self {
            buf: vec![0; node.config().datagram_budget],
            node,
            in_flight: Vec::new(),
            log: None,
            now,
            was_late: false,
            has_undrained_output: false,
            calls: 0,
            received: 0,
            known: Vec::new(),
            fingerprint: None,
        }
    }

    /// Makes a call without draining the outputs, which stay in the node.
    pub fn hold(&mut self, now: Instant, input: &Input<A>) {
        self.record_call(now, input);
        self.has_undrained_output = true;
        // The result and the reply do not matter here.
        let _ = self.call(now, input, &mut Vec::new());
    }

    /// Makes a call, drains the node, and checks all invariants.
    pub fn apply(&mut self, now: Instant, input: &Input<A>) -> Outputs<A> {
        let before = (*self.node.stats(), self.node.fingerprint());
        let outputs = self.apply_unchecked(now, input);
        self.check_node(now, input);
        self.check_requests(input, &outputs);
        if outputs.result.is_err() {
            self.check_rejected(&before, &outputs);
        }
        self.has_undrained_output = false;
        outputs
    }

    /// Makes a call and drains the node. Checks only the limits of the outputs.
    pub fn apply_unchecked(&mut self, now: Instant, input: &Input<A>) -> Outputs<A> {
        if let Some(log) = &mut self.log {
            log.push((now, input.clone()));
        }
        self.record_call(now, input);
        let mut reply = Vec::new();
        let result = self.call(now, input, &mut reply);
        let outputs = self.drain(now, result, reply);
        self.check_outputs(&outputs);
        outputs
    }

    /// Records the time of a call, and whether it is later than the node asked for.
    fn record_call(&mut self, now: Instant, input: &Input<A>) {
        let due = self.node.poll_timeout().map(|due| due.max(self.now));
        self.was_late |= due.is_some_and(|due| due < now);
        self.now = now;
        self.calls += 1;
        self.received += input.received_bytes();
    }

    fn call(&mut self, now: Instant, input: &Input<A>, reply: &mut Vec<u8>) -> Result<(), Reject> {
        let node = &mut self.node;
        match input {
            Input::Datagram { from, bytes } => {
                return node.handle_datagram(now, from, &mut bytes.clone());
            }
            Input::Request { from, frame } => {
                return node.handle_request(now, from, &mut frame.clone(), reply);
            }
            Input::Drain => {}
            Input::Reply { id, frame } => {
                let result = node.handle_reply(now, *id, &mut frame.clone());
                if result.is_ok() {
                    self.in_flight.retain(|known| known != id);
                }
                return result;
            }
            Input::JoinReply { from, request, frame } => {
                return node.handle_join_reply(now, from, request, &mut frame.clone());
            }
            Input::Failed { id } => {
                node.handle_request_failed(now, *id);
                self.in_flight.retain(|known| known != id);
            }
            Input::Connection { id, outcome } => node.handle_connection(now, *id, *outcome),
            Input::Timeout => node.handle_timeout(now),
            Input::Join { seeds } => {
                node.join(now, seeds.iter().cloned());
            }
            Input::SetSeeds { seeds } => node.set_seeds(now, seeds.iter().cloned()),
            // A node may refuse a command.
            Input::SetMeta { meta } => drop(node.set_meta(now, meta)),
            Input::SetAddress { address } => drop(node.set_address(now, address.clone())),
            Input::SetKey { scope, key, value, ttl } => {
                let _ = node.set_key(now, *scope, key, value, *ttl);
            }
            Input::RemoveKey { scope, key } => _ = node.remove_key(now, *scope, key),
            Input::Publish { topic, payload, order } => {
                let _ = node.publish(now, *topic, payload, *order);
            }
            Input::Subscribe { topic } => node.subscribe(*topic),
            Input::Unsubscribe { topic } => node.unsubscribe(*topic),
            Input::Send { to, payload, delivery } => drop(node.send(now, *to, payload, *delivery)),
            Input::Forget { id } => drop(node.forget(now, *id)),
            Input::Leave => node.leave(now),
        }
        Ok(())
    }

    fn drain(&mut self, now: Instant, result: Result<(), Reject>, reply: Vec<u8>) -> Outputs<A> {
        let Self { node, buf, in_flight, .. } = self;
        let mut transmits = Vec::new();
        let mut requests = Vec::new();
        let mut events = Vec::new();
        while let Some(transmit) = node.poll_transmit(now, buf) {
            transmits.push((transmit.to, transmit.bytes.to_vec()));
            assert!(transmits.len() < MAX_OUTPUTS, "endless datagrams");
        }
        let mut frame = Vec::new();
        while let Some(request) = node.poll_request(now, &mut frame) {
            in_flight.push(request.id);
            requests.push((request, core::mem::take(&mut frame)));
            assert!(requests.len() < MAX_OUTPUTS, "endless requests");
        }
        while let Some(event) = node.poll_event() {
            events.push(event);
            assert!(events.len() < MAX_OUTPUTS, "endless events");
        }
        assert!(node.poll_transmit(now, buf).is_none(), "a drained node still sends");
        // The corpus has no use for requests that are no longer in flight.
        let excess = in_flight.len().saturating_sub(node.config().requests.max_in_flight);
        in_flight.drain(..excess);
        Outputs { result, reply, transmits, requests, events }
    }

    fn check_outputs(&mut self, outputs: &Outputs<A>) {
        self.check_work(outputs);
        let config = self.node.config();
        for (_, bytes) in &outputs.transmits {
            assert!(
                bytes.len() <= MIN_MTU.max(config.datagram_budget - unused_reserve(bytes)),
                "a datagram exceeds `datagram_budget`"
            );
        }
        let frames = outputs.requests.iter().map(|(_, frame)| frame);
        for frame in frames.chain([&outputs.reply]) {
            assert!(
                frame.len() <= config.requests.max_frame - unused_reserve(frame),
                "a frame exceeds `requests.max_frame`"
            );
        }
        assert!(outputs.requests.len() <= config.requests.max_in_flight, "too many requests");
        assert!(outputs.events.len() <= config.queues.max_events * 3 / 2 + 1, "too many events");
    }

    /// Checks that the output is bounded by the input: the rumours of each call, one response per received message, and
    /// one burst of bulk data.
    fn check_work(&mut self, outputs: &Outputs<A>) {
        let config = self.node.config();
        let per_call = usize::from(config.rumors.fanout) * MAX_HOT_RECORDS + MAX_OTHER_DATAGRAMS;
        let allowed = self.calls * per_call + self.received / MIN_MESSAGE_LEN;
        let burst = config.repair.bytes_per_second as usize / 4;
        let datagrams = outputs.transmits.len();
        assert!(datagrams <= allowed + burst / ENVELOPE, "{datagrams} datagrams");
        let bytes: usize = outputs.transmits.iter().map(|(_, bytes)| bytes.len()).sum();
        assert!(bytes <= (allowed + 1) * config.datagram_budget + burst, "{bytes} bytes");
        self.calls = 0;
        self.received = 0;
    }

    fn check_node(&mut self, now: Instant, input: &Input<A>) {
        let node = &self.node;
        let due = node.poll_timeout();
        if matches!(input, Input::Timeout) {
            assert!(due.is_none_or(|due| due > now), "due at {due:?} again at {now:?}");
        }
        assert_eq!(due.is_none(), node.is_stopped(), "only a stopped node has no deadline");
        assert!(
            self.was_late || node.stats().traffic.pauses == 0,
            "the node saw a pause although no call was late"
        );
        // The member list needs no check while its fingerprint is unchanged.
        if self.fingerprint != Some(self.node.fingerprint()) {
            self.check_members();
        }
    }

    /// Checks the request state that a driver with a connection pool relies on.
    fn check_requests(&self, input: &Input<A>, outputs: &Outputs<A>) {
        let node = &self.node;
        for (request, _) in &outputs.requests {
            assert!(node.request_info(request.id).is_some(), "a new request is not in flight");
        }
        match input {
            Input::Failed { id } => {
                assert!(node.request_info(*id).is_none());
            }
            Input::Reply { id, .. } if outputs.result.is_ok() => {
                assert!(node.request_info(*id).is_none());
            }
            Input::Request { frame, .. } => {
                let sender =
                    |len: usize| node.frame_sender(&frame[..len.min(frame.len())]).map(Member::id);
                let named = sender(frame.len());
                assert_ne!(named, Some(node.local().id()));
                assert_eq!(named, sender(FRAME_HEADER));
                assert!((0..FRAME_HEADER).filter_map(sender).all(|early| Some(early) == named));
            }
            _ => {}
        }
    }

    fn check_members(&mut self) {
        let Self { node, known, .. } = self;
        for (id, before) in known.drain(..) {
            let after = node.member(&id).map(Member::incarnation);
            assert!(after.is_none_or(|after| after >= before), "{id} went back to {after:?}");
        }
        known.extend(node.members().map(|member| (member.id(), member.incarnation())));
        assert!(known.len() <= node.config().members.max as usize);
        self.fingerprint = Some(node.fingerprint());
    }

    /// Checks that a rejected input changed nothing but the rejection counters.
    fn check_rejected(&self, (stats, fingerprint): &(Stats, u64), outputs: &Outputs<A>) {
        let now = self.node.stats();
        assert_eq!(now.received, stats.received);
        assert_eq!(now.traffic.datagrams_received, stats.traffic.datagrams_received);
        assert_eq!(now.traffic.frame_bytes_received, stats.traffic.frame_bytes_received);
        assert_eq!(self.node.fingerprint(), *fingerprint);
        let Outputs { reply, transmits, requests, events, .. } = outputs;
        let silent = transmits.is_empty() && requests.is_empty() && events.is_empty();
        assert!(self.has_undrained_output || silent, "a rejected input caused output");
        assert!(reply.is_empty());
    }
}

/// Returns the part of the reserve for encryption that a datagram or frame does not use.
fn unused_reserve(bytes: &[u8]) -> usize {
    // The lowest flag in the envelope marks encryption.
    let is_encrypted = bytes.first().is_some_and(|head| head & 1 == 1);
    if is_encrypted { 0 } else { ENCRYPTION_RESERVE - CHECKSUM }
}
