//! The [links](super::link) to all members, and their timers.

use core::ops::Range;
use core::time::Duration;

use super::link::{Flow, Link};
use crate::membership::context::Context;
use crate::time::WallTime;
use crate::transport::lane::Lane;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Address, Instant, NodeId};

/// The links that have recently carried application data, by their next timer.
#[derive(Clone, Debug)]
pub(super) struct Links {
    links: Deadlines<NodeId, Link>,
    pub(super) wall_clock: WallTime,
}

impl Links {
    pub(super) fn new(secret: HashKey, wall_clock: WallTime) -> Self {
        Self { links: Deadlines::new(secret), wall_clock }
    }

    pub(super) fn get(&self, to: NodeId) -> Option<&Link> {
        self.links.get(&to)
    }

    pub(super) fn flow(&mut self, lane: Lane) -> Option<&mut Flow> {
        self.links.get_mut(&lane.to)?.flow(lane)
    }

    /// Charges a lane for the datagram or the request that `transmit` sends.
    pub(super) fn transmit<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        lane: Lane,
        len: usize,
        transmit: impl FnOnce(&mut Context<'_, A>),
    ) {
        if self.get(lane.to).is_none() {
            self.links.set(lane.to, cx.now, Link::open(cx, lane.to));
        }
        transmit(cx);
        self.change(cx, lane.to, &mut |link, cx| link.on_transmit(cx, lane, len));
    }

    pub(super) fn on_request_ended<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        lane: Lane,
        len: usize,
        awaited: &Range<Instant>,
    ) {
        self.change(cx, lane.to, &mut |link, cx| link.on_request_ended(cx.now, lane, len, awaited));
    }

    /// Returns whether an ack answers a timed ping. `probed_rtt` is what the failure detector has measured.
    pub(super) fn on_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        nonce: u32,
        probed_rtt: Option<Duration>,
    ) -> bool {
        let wall_millis = self.wall_clock.get(cx.now).unwrap_or(cx.now.as_micros() / 1_000);
        let mut is_timed = false;
        self.change(cx, from, &mut |link, cx| {
            is_timed = link.on_ack(cx.now, wall_millis, nonce, probed_rtt);
        });
        is_timed
    }

    /// Changes a link if it exists, and then sends the ping that is due.
    fn change<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        change: &mut dyn FnMut(&mut Link, &mut Context<'_, A>),
    ) {
        self.links.update(&to, |link| {
            change(link, cx);
            link.poll(cx, to)
        });
    }

    /// Lets each lane of a member make its next attempt now. After a death, a refused connection then ends its sends.
    pub(super) fn retry_now(&mut self, to: NodeId) {
        if let Some(link) = self.links.get_mut(&to) {
            link.retry_now();
        }
    }

    /// Discards the pings in flight, because a pause of this process has delayed them.
    pub(super) fn forget_pings(&mut self) {
        self.links.iter_mut().for_each(|(_, link)| link.forget_pings());
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.links.next()
    }

    pub(super) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some((to, mut link)) = self.links.pop(cx.now) {
            if link.on_timeout(cx.now) {
                self.links.set(to, link.poll(cx, to), link);
            }
        }
    }
}
