//! A gossip node, which joins through the first.

use std::hint::black_box;

use gossip_core::{Config, Instant};
use testkit::populate::{NOW, address, new_node};

use super::run::{self, Input, Outputs};

pub(super) struct Node {
    node: gossip_core::Node,
    /// The time of the last timer that was set.
    timer: Option<u64>,
    buffer: Vec<u8>,
}

impl Node {
    pub(super) fn new(number: u32, _: u32) -> Self {
        // Idle nodes make no requests.
        let config = Config::lan().with(|config| config.requests.enabled = false);
        let mut node = new_node(number, &config);
        if number > 0 {
            node.join(NOW, [address(0)]);
        }
        Self { node, timer: None, buffer: vec![0; config.datagram_budget] }
    }
}

impl run::Node for Node {
    type Timer = ();

    fn handle(&mut self, now: u64, input: &mut Input<()>, out: &mut Outputs<()>) {
        let Self { node, timer, buffer } = self;
        let at = Instant::from_micros(NOW.as_micros() + now);
        match input {
            Input::Datagram(from, bytes) => _ = node.handle_datagram(at, from, bytes),
            Input::Start | Input::Timer(()) => {
                *timer = None;
                node.handle_timeout(at);
            }
        }
        while let Some(transmit) = node.poll_transmit(at, buffer) {
            out.send(transmit.to, transmit.bytes);
        }
        assert!(node.poll_request(at, &mut Vec::new()).is_none());
        while let Some(event) = node.poll_event() {
            black_box(event);
        }
        let next = node.poll_timeout().map(|next| now.max(next.as_micros() - NOW.as_micros()));
        if std::mem::replace(timer, next) != next {
            out.timers.extend(next.map(|next| (next, ())));
        }
    }

    fn peers(&self) -> usize {
        self.node.live_peer_count()
    }

    fn wants(&self, now: u64) -> bool {
        self.timer == Some(now)
    }
}
