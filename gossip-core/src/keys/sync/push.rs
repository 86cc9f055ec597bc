//! A push: a one-way [round](super::round) that brings this node's shared keys to one peer that stays.
//!
//! It serves a one-way [barrier](crate::Node::push_barrier), and the hand-over of a node that leaves. It runs beside
//! the two-way rounds, because those can wait for an unreachable peer, or for keys that this node must refuse.

use super::round::{Round, RoundEvent};
use crate::keys::context::StoreContext;
use crate::membership::gateway::Gateway;
use crate::util::rng::Rng;
use crate::{Address, Instant};

/// Runs pushes one at a time. Each serves all requests before its start, which are numbered from 1.
#[derive(Clone, Debug, Default)]
pub(super) struct Pusher {
    pub(super) round: Option<Round>,
    /// The round's retransmission timeout.
    pub(super) due: Option<Instant>,
    requested: u64,
    /// The last request before the round began.
    covered: u64,
    confirmed: u64,
}

impl Pusher {
    /// Returns the number of a new request. Nothing is sent until [`advance`](Self::advance) is called.
    pub(super) fn request(&mut self) -> u64 {
        self.requested += 1;
        self.requested
    }

    pub(super) fn is_confirmed(&self, request: u64) -> bool {
        request <= self.confirmed
    }

    /// Returns whether a request is open, but no live peer was staying.
    pub(super) fn awaits_peer(&self) -> bool {
        self.round.is_none() && !self.is_confirmed(self.requested)
    }

    /// Advances as far as possible without waiting, and restarts the timeout.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        gateway: &mut Gateway,
    ) {
        self.due = None;
        while !self.is_confirmed(self.requested) {
            let round = self.round.get_or_insert_with(|| {
                self.covered = self.requested;
                Round::new(cx.now, rng, 1, true)
            });
            if round.is_delivered {
                self.confirmed = self.covered;
                self.round = None;
                continue;
            }
            match round.advance(cx, rng, gateway, None) {
                Some(RoundEvent::Swept(_) | RoundEvent::Overdue(_)) => {}
                Some(RoundEvent::Finished) => {
                    self.round = None;
                    return;
                }
                None => {
                    self.due = Some(cx.now + round.timeout(cx));
                    return;
                }
            }
        }
    }
}
