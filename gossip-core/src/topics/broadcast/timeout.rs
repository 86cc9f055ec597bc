//! Timeouts for members whose RTT this node has not measured individually.

use core::time::Duration;

use crate::member::zone::label::Zone;
use crate::member::zone::rtts;
use crate::membership::context::Context;
use crate::membership::timing::probe::{ack_timeout, expected_ack_time};
use crate::util::rtt::Rtt;
use crate::{Address, NodeId};

/// Returns the timeout from the cluster-wide RTT estimate.
pub(super) fn for_any_member<A>(cx: &Context<'_, A>) -> Duration {
    bounded(cx, cx.paths.timeout())
}

/// Returns the timeout for fetching missed messages. They expire soon, so a backoff does not raise its upper bound.
pub(super) fn for_fetch<A>(cx: &Context<'_, A>) -> Duration {
    let longest = cx.config.detector.probe_timeout.max(expected_ack_time(cx, Rtt::UNKNOWN));
    for_any_member(cx).min(longest)
}

/// Returns the time to wait for one member, which depends on its zone.
pub(super) fn for_member<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Duration {
    let Some(zones) = zone_pair(cx, to) else { return for_any_member(cx) };
    let near = cx.paths.zone_timeout();
    if zones[0] == zones[1] && near.is_some() {
        return bounded(cx, near);
    }
    let Some(rtt) = rtts::between(cx.table, zones) else { return for_any_member(cx) };
    let timeout = cx.config.detector.probe_timeout;
    // The timeout within the zone accounts for the queueing delay at busy members.
    bounded(cx, near.or(Some(Duration::ZERO))) + cx.paths.backed_off(rtt * 3 / 2).min(2 * timeout)
}

/// Records the RTT of a copy.
pub(super) fn on_rtt<A: Address>(cx: &mut Context<'_, A>, from: &NodeId, rtt: Duration) {
    match zone_pair(cx, from) {
        Some([own, other]) if own == other => cx.paths.on_zone_rtt_sample(rtt),
        _ => cx.paths.on_rtt_sample(rtt),
    }
}

/// Clamps a measured timeout, or returns an initial guess if there is none.
fn bounded<A>(cx: &Context<'_, A>, timeout: Option<Duration>) -> Duration {
    let longest = ack_timeout(cx, Rtt::UNKNOWN);
    timeout.unwrap_or(longest / 16).clamp(cx.config.broadcast.min_rto.min(longest), longest)
}

/// Returns the zones of this node and a member, if zone routing is enabled. Two untagged members have no pair, because
/// they may be anywhere.
fn zone_pair<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Option<[Zone; 2]> {
    let zones = cx.table.zones.is_multi_zone().then(|| [cx.table.own_zone(), cx.table.zone(to)]);
    zones.filter(|zones| *zones != [Zone::NONE; 2])
}
