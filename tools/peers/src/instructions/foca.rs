//! A foca node, which is given the member list, because a join of a thousand would take minutes.

use std::time::Duration;

use foca::{Member, Notification, PostcardCodec, Runtime, Timer};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use testkit::populate::address;

use super::run::{self, Input, Outputs};
use crate::foca_node::{Foca, Id, lan_config};

pub(super) struct Node {
    foca: Foca,
    size: u32,
}

impl Node {
    pub(super) fn new(number: u32, size: u32) -> Self {
        let rng = SmallRng::seed_from_u64(number.into());
        Self { foca: Foca::new(id(number), lan_config(size), rng, PostcardCodec), size }
    }
}

impl run::Node for Node {
    type Timer = Timer<Id>;

    fn handle(&mut self, now: u64, input: &mut Input<Timer<Id>>, out: &mut Outputs<Timer<Id>>) {
        let Self { foca, size } = self;
        let port = Port { now, out };
        let handled = match input {
            Input::Start => {
                let own = foca.identity().clone();
                let others = (0..*size).map(id).filter(|other| *other != own);
                foca.apply_many(others.map(Member::alive), false, port)
            }
            Input::Timer(timer) => foca.handle_timer(timer.clone(), port),
            Input::Datagram(_, bytes) => foca.handle_data(bytes, port),
        };
        handled.expect("the network damages nothing");
    }

    fn peers(&self) -> usize {
        self.foca.num_members()
    }
}

/// Returns the identity of a node, at the address that gossip's node of this number has.
fn id(number: u32) -> Id {
    Id { addr: address(number), bump: 1_700_000_000 }
}

struct Port<'o> {
    now: u64,
    out: &'o mut Outputs<Timer<Id>>,
}

impl Runtime<Id> for Port<'_> {
    fn notify(&mut self, _: Notification<'_, Id>) {}

    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.out.send(to.addr, data);
    }

    fn submit_after(&mut self, event: Timer<Id>, after: Duration) {
        self.out.timers.push((self.now + after.as_micros() as u64, event));
    }
}
