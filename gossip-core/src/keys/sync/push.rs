//! A push: a one-way [round](super::round) that brings this node's shared keys to one peer that stays.
//!
//! It serves a one-way [barrier](crate::Node::push_barrier), and the hand-over of a node that leaves. It runs beside
//! the two-way rounds, because those can wait for an unreachable peer, or for keys that this node must refuse.

use alloc::vec::Vec;
use core::time::Duration;

use super::round::{Round, RoundEvent};
use super::sweep::StallCause;
use crate::keys::context::StoreContext;
use crate::membership::gateway::Gateway;
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId, time};

/// Minimum time after which a push first asks whether the peer has downloaded a large value.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs pushes one at a time. Each serves all requests before its start, which are numbered from 1.
#[derive(Clone, Debug, Default)]
pub(super) struct Pusher {
    pub(super) round: Option<Round>,
    /// The round's retransmission timeout.
    due: Option<Instant>,
    /// When to ask for large values next, and the interval before that. It doubles until the first timeout.
    poll: Option<(Instant, Duration)>,
    /// The peers whose sweeps have failed, as with a full store. Pushes skip them while another peer responds.
    skipped: Vec<NodeId>,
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

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        time::earliest([self.due, self.poll.map(|(at, _)| at)])
    }

    /// Polls or retransmits if that is due. Returns whether the push must [`advance`](Self::advance).
    pub(super) fn on_timeout<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        is_transferring: bool,
    ) -> bool {
        let Some(round) = &mut self.round else { return false };
        if self.due.is_some_and(|due| due <= cx.now) {
            if round.sweep.is_none() && round.unanswered > 0 {
                self.skipped.clear();
                round.skip(&[]);
            }
            let is_downloading =
                round.sweep.as_ref().is_some_and(|it| it.stall_cause == StallCause::Downloading);
            let failed = round.on_timeout(cx, rng, None, is_transferring);
            self.skipped.extend(failed.filter(|_| !is_downloading));
            round.skip(&self.skipped);
            return true;
        }
        if let Some((_, interval)) = self.poll.take_if(|(at, _)| *at <= cx.now)
            // Such a round counts no timeouts, so the polls would never end.
            && !(is_transferring && round.is_bulk())
            && round.sweep.as_ref().is_some_and(|sweep| sweep.request_large_keys(cx))
        {
            self.poll = Some((cx.now + interval * 2, interval * 2));
        }
        false
    }

    /// Advances as far as possible without waiting, and restarts the timeout.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        gateway: &mut Gateway,
    ) {
        self.due = None;
        self.poll = None;
        while !self.is_confirmed(self.requested) {
            let round = self.round.get_or_insert_with(|| {
                self.covered = self.requested;
                let mut round = Round::new(cx.now, rng, 1, true);
                round.skip(&self.skipped);
                round
            });
            if round.is_delivered {
                self.confirmed = self.covered;
                self.round = None;
                continue;
            }
            match round.advance(cx, rng, gateway, None) {
                Some(RoundEvent::Swept(_) | RoundEvent::Overdue(_)) => {}
                // Only skipped peers are left. The round goes on, and keeps its backoff.
                Some(RoundEvent::Finished) if !self.skipped.is_empty() => {
                    self.skipped.clear();
                    round.skip(&[]);
                }
                Some(RoundEvent::Finished) => {
                    self.round = None;
                    return;
                }
                None => {
                    self.due = Some(cx.now + round.timeout(cx));
                    let is_pushing = round.sweep.as_ref().is_some_and(|sweep| sweep.backlog() > 0);
                    if is_pushing && round.timeouts == 0 {
                        let interval = MIN_POLL_INTERVAL.max(round.rtt * 3);
                        self.poll = Some((cx.now + interval, interval));
                    }
                    return;
                }
            }
        }
    }
}
