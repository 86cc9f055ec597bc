//! A fuzz target that hands arbitrary streams to a node at any point of a recorded run, as incoming requests and as
//! replies to its own.

use std::collections::VecDeque;
use std::io;

use arbitrary::{Result, Unstructured};
use gossip_core::{Delivery, Instant, RequestId};
use gossip_driver::frame::{Incoming, PREFIX, wrap};

use super::bounds;
use super::recording::{HOSTS, Recording, STRANGER};
use crate::driven::{Driven, Input, Outputs};
use crate::forge::Forge;
use crate::net::{CLUSTER, id};

/// Maximum number of exchanges of an input, and of timeouts before each.
const MAX_EXCHANGES: usize = 16;
const MAX_TIMEOUTS: u8 = 8;

/// The kinds of exchanges. In the last one the node sends a request.
const REQUEST: u8 = 0;
const REPLY: u8 = 1;
const GENUINE_REPLY: u8 = 2;
const KINDS: u8 = 4;

/// A flag of the kind: the stream has no valid envelope.
const RAW: u8 = 0x80;

/// A flag of the kind: the input also supplies the frame's length prefix.
const OWN_LENGTH: u8 = 0x40;

/// The bit that selects a recording with reliable delivery.
const WITH_REQUESTS: u8 = 1;

/// The outcome of a run: how many exchanges ended in each way.
#[derive(Default)]
pub struct Run {
    pub answered: u32,
    pub replies: u32,
    pub genuine_replies: u32,
    pub refused: u32,
    /// Frames that exceed the limit, and truncated frames.
    pub too_long: u32,
    pub incomplete: u32,
}

/// Runs the target. The first byte chooses a recording and a checkpoint in it. Exchanges follow, each with these
/// fields:
///
/// - the kind, one byte;
/// - the other node, one byte;
/// - the number of timeouts before it, one byte;
/// - the length of its contents, two bytes;
/// - its contents.
pub fn frames(bytes: &[u8]) -> Run {
    let mut bytes = Unstructured::new(bytes);
    let choice = bytes.arbitrary::<u8>().unwrap_or(0) | WITH_REQUESTS;
    let (recording, checkpoint) = Recording::choose(choice);
    let (host, now) = recording.at(checkpoint);
    let max = host.node.config().requests.max_frame;
    let mut side = Side { host, now, max, requests: VecDeque::new(), run: Run::default() };
    for _ in 0..MAX_EXCHANGES {
        if bytes.is_empty() {
            break;
        }
        let Ok(exchange) = Exchange::take(&mut bytes, recording) else { break };
        side.wait(exchange.timeouts % MAX_TIMEOUTS);
        side.exchange(&exchange);
    }
    bounds::check_drained(&side.host);
    side.run
}

struct Exchange {
    kind: u8,
    other: u8,
    timeouts: u8,
    stream: Vec<u8>,
}

impl Exchange {
    fn take(bytes: &mut Unstructured<'_>, recording: &Recording) -> Result<Self> {
        let [kind, other, timeouts] = bytes.arbitrary()?;
        let len = bytes.arbitrary::<u16>()?;
        let contents = bytes.bytes(usize::from(len).min(bytes.len()))?;
        let own = if kind & OWN_LENGTH != 0 { contents.len().min(PREFIX) } else { 0 };
        let (prefix, messages) = contents.split_at(own);
        let envelope = &recording.envelopes[usize::from(other) % HOSTS];
        let envelope = if kind & RAW == 0 { &envelope[..] } else { &[] };
        let frame = [envelope, messages].concat();
        let frame = if envelope.is_empty() { frame } else { Forge::new(CLUSTER).checked(frame) };
        let mut stream = [prefix, &frame].concat();
        if kind & OWN_LENGTH == 0 {
            wrap(&mut stream);
        }
        Ok(Self { kind: (kind & !(RAW | OWN_LENGTH)) % KINDS, other, timeouts, stream })
    }
}

/// The side of the node under test.
struct Side {
    host: Driven,
    now: Instant,
    /// Maximum length of a frame.
    max: usize,
    /// The host's requests that have had no genuine reply yet.
    requests: VecDeque<(RequestId, Vec<u8>)>,
    run: Run,
}

impl Side {
    fn wait(&mut self, timeouts: u8) {
        for _ in 0..timeouts {
            let Some(due) = self.host.node.poll_timeout() else { break };
            self.now = self.now.max(due);
            self.apply(&Input::Timeout);
        }
    }

    fn exchange(&mut self, exchange: &Exchange) {
        let other = usize::from(exchange.other);
        match exchange.kind {
            REQUEST => {
                let Some(frame) = self.read(&exchange.stream) else { return };
                let from = if other < HOSTS { u32::from(exchange.other) } else { STRANGER };
                let outputs = self.apply(&Input::Request { from, frame });
                if outputs.result.is_ok() {
                    self.check_readable(&outputs.reply);
                    self.run.answered += 1;
                }
            }
            REPLY => {
                let in_flight = &self.host.in_flight;
                let Some(&id) = in_flight.get(other % in_flight.len().max(1)) else { return };
                let frame = self.read(&exchange.stream);
                let outputs = match frame {
                    Some(frame) => self.apply(&Input::Reply { id, frame }),
                    None => self.apply(&Input::Failed { id }),
                };
                self.run.replies += u32::from(outputs.result.is_ok());
            }
            GENUINE_REPLY => {
                let Some((id, frame)) = self.requests.pop_front() else { return };
                // The same node at another checkpoint replies, so the two member lists differ.
                let (recording, checkpoint) = Recording::choose(exchange.other | WITH_REQUESTS);
                let (mut peer, now) = recording.at(checkpoint);
                let answer = peer.apply(now, &Input::Request { from: 0, frame });
                if answer.result.is_ok() {
                    self.check_readable(&answer.reply);
                    let outputs = self.apply(&Input::Reply { id, frame: answer.reply });
                    self.run.genuine_replies += u32::from(outputs.result.is_ok());
                }
            }
            _ => {
                let payload = exchange.stream.clone();
                let delivery = Delivery::Request;
                self.apply(&Input::Send { to: id(other % HOSTS), payload, delivery });
            }
        }
    }

    /// Makes a call and keeps the requests that it causes.
    fn apply(&mut self, input: &Input) -> Outputs {
        let mut outputs = bounds::apply(&mut self.host, self.now, input);
        self.run.refused += u32::from(outputs.result.is_err());
        for (request, frame) in outputs.requests.drain(..) {
            self.check_readable(&frame);
            self.requests.push_back((request.id, frame));
        }
        outputs
    }

    /// Reads a frame from the stream of another node, as an adapter does.
    fn read(&mut self, mut stream: &[u8]) -> Option<Vec<u8>> {
        let mut incoming = Incoming::new(self.max);
        loop {
            let read = io::Read::read(&mut stream, incoming.space()).expect("a slice can be read");
            match incoming.advance(read).map_err(|error| error.kind()) {
                Ok(()) => {}
                Err(io::ErrorKind::UnexpectedEof) => {
                    self.run.incomplete += 1;
                    return None;
                }
                Err(error) => {
                    assert_eq!(error, io::ErrorKind::InvalidData);
                    self.run.too_long += 1;
                    return None;
                }
            }
            if let Some(frame) = incoming.take() {
                assert!(frame.len() <= self.max);
                return Some(frame);
            }
        }
    }

    /// Checks that another adapter with the same limit reads a frame that this one sends.
    fn check_readable(&mut self, frame: &[u8]) {
        let mut stream = frame.to_vec();
        wrap(&mut stream);
        assert_eq!(self.read(&stream).as_deref(), Some(frame));
    }
}
