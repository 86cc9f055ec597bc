//! How long a node waits for members whose RTT it has not measured.

use core::time::Duration;

use crate::member::zone::label::Zone;
use crate::member::zone::rtts;
use crate::membership::context::Context;
use crate::membership::timing::probe::{ack_timeout, expected_ack_time};
use crate::util::rtt::Rtt;
use crate::{Address, NodeId};

/// Returns the time to wait for any member.
pub(super) fn for_any_member<A>(cx: &Context<'_, A>) -> Duration {
    bounded(cx, cx.paths.timeout())
}

/// Returns the time to wait for missed messages. A backoff does not raise its bound, because they soon expire.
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
    // The queues of busy members show nearby.
    bounded(cx, near.or(Some(Duration::ZERO))) + cx.paths.backed_off(rtt * 3 / 2).min(2 * timeout)
}

/// Notes the RTT of a copy.
pub(super) fn on_rtt<A: Address>(cx: &mut Context<'_, A>, from: &NodeId, rtt: Duration) {
    match zone_pair(cx, from) {
        Some([own, other]) if own == other => cx.paths.on_zone_answer(rtt),
        _ => cx.paths.on_answer(rtt),
    }
}

/// Returns a timeout within its bounds, or a guess without one.
fn bounded<A>(cx: &Context<'_, A>, timeout: Option<Duration>) -> Duration {
    let longest = ack_timeout(cx, Rtt::UNKNOWN);
    timeout.unwrap_or(longest / 16).clamp(cx.config.broadcast.min_rto.min(longest), longest)
}

/// Returns the zones of this node and of a member, if messages go by zones. The members without one may be anywhere.
fn zone_pair<A: Address>(cx: &Context<'_, A>, to: &NodeId) -> Option<[Zone; 2]> {
    let zones = cx.table.zones.is_multi_zone().then(|| [cx.table.own_zone(), cx.table.zone(to)]);
    zones.filter(|zones| *zones != [Zone::NONE; 2])
}
