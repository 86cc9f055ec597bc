//! Probes on behalf of other members.

use super::probe_timeout::ack_timeout;
use super::{FailureDetector, MAX_RELAYS};
use crate::member::Table;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::transport::draft::DetectorDraft;
use crate::util::rtt::Rtt;
use crate::{Address, NodeId};

/// Salt of the cookies that hide the nonces of probes from relays.
const RELAY_SALT: u8 = 3;

/// Turns the nonce of a probe into the one that a relay gets, and back. Only this relay can report with it, and it
/// does not learn the nonce of the direct pings.
pub(super) fn relay_nonce<A: Address>(table: &Table<A>, relay: &NodeId, nonce: u32) -> u32 {
    nonce ^ table.cookie(relay, RELAY_SALT)
}

/// A ping that this node sent on behalf of another member.
#[derive(Clone, Debug)]
pub(crate) struct Relay {
    /// The member that requested the ping, and the nonce of its request.
    pub(super) origin: NodeId,
    pub(super) nonce: u32,
    pub(super) target: NodeId,
    /// Whether this node has sent a nack to the origin.
    nacked: bool,
}

impl FailureDetector {
    pub(crate) fn on_ping_request<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        origin: NodeId,
        target: NodeId,
        nonce: u32,
    ) {
        if self.relays.len() >= MAX_RELAYS {
            cx.stats.detector.relays_dropped += 1;
            return;
        }
        let ours = self.rng.next_u32();
        let relay = Relay { origin, nonce, target, nacked: false };
        self.relays.set(ours, cx.now + cx.rules.nack_after, relay);
        cx.push(Effect::Ping { to: target, nonce: ours, attach: None, ring: None });
    }

    pub(super) fn on_relay_timeout<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        ours: u32,
        relay: Relay,
    ) {
        if relay.nacked {
            return;
        }
        cx.send(relay.origin, DetectorDraft::Nack { nonce: relay.nonce });
        // An ack that comes after all is still passed on.
        let at = cx.now + ack_timeout(cx, Rtt::UNKNOWN);
        self.relays.set(ours, at, Relay { nacked: true, ..relay });
    }
}
