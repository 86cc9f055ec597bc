//! Indirect probes on behalf of other members.

use super::{FailureDetector, MAX_FORWARDED};
use crate::member::Table;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::probe::{ack_timeout, nack_timeout};
use crate::transport::draft::DetectorDraft;
use crate::util::rtt::Rtt;
use crate::{Address, NodeId};

/// Salt of the cookies that hide the nonces of probes from relays.
const RELAY_SALT: u8 = 3;

/// Masks or unmasks a probe's nonce for one relay. Only that relay can report with the masked nonce, and it cannot
/// derive the nonce of the direct pings.
pub(super) fn relay_nonce<A: Address>(table: &Table<A>, relay: &NodeId, nonce: u32) -> u32 {
    nonce ^ table.cookie(relay, RELAY_SALT)
}

/// A ping that this node sent on behalf of another member.
#[derive(Clone, Debug)]
pub(crate) struct ForwardedProbe {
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
        if self.forwarded.len() >= MAX_FORWARDED.min(cx.config.queues.max_pending) {
            cx.stats.detector.relays_dropped += 1;
            return;
        }
        let own_nonce = self.rng.next_u32();
        let probe = ForwardedProbe { origin, nonce, target, nacked: false };
        self.forwarded.set(own_nonce, cx.now + nack_timeout(cx), probe);
        cx.push(Effect::Ping { to: target, nonce: own_nonce, attach: None, ring: None });
    }

    /// Passes an ack on to the member that requested the ping. Returns the target, if the ack is for such a ping.
    pub(super) fn forward_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        own_nonce: u32,
    ) -> Option<NodeId> {
        let probe = self.forwarded.remove(&own_nonce)?;
        cx.send(probe.origin, DetectorDraft::IndirectAck { nonce: probe.nonce });
        Some(probe.target)
    }

    pub(super) fn on_forwarded_timeout<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        own_nonce: u32,
        probe: ForwardedProbe,
    ) {
        if probe.nacked {
            return;
        }
        cx.send(probe.origin, DetectorDraft::Nack { nonce: probe.nonce });
        // Keep the entry, to forward a late ack.
        let at = cx.now + ack_timeout(cx, Rtt::UNKNOWN);
        self.forwarded.set(own_nonce, at, ForwardedProbe { nacked: true, ..probe });
    }
}
