//! The timeouts of suspicions, and the delays of their announcements.

use core::time::Duration;

use super::probe::direct_timeout;
use crate::member::{Accusers, Phase, Slot};
use crate::membership::context::Context;
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::{Address, Instant, NodeId, Status};

/// Returns how long an accuser keeps a suspicion private while it pings on. A suspect that is only
/// slow answers by then, and the other monitors still have time to confirm.
pub(crate) fn announce_delay<A: Address>(cx: &Context<'_, A>) -> Duration {
    if !cx.rules.delays_announcement {
        return Duration::ZERO;
    }
    let minimum = suspicion_timeout(cx, Accusers::MAX);
    // The rumour, the other monitors' probes, and this node's last one must fit.
    minimum
        .saturating_sub(cx.timing.rumor_interval() + typical_probe_duration(cx) * 2)
        .min(minimum / 3)
}

/// Returns the additional delay of a suspicion if the suspect refuted recently. Such a member may
/// lose packets or be slow at times, and a few pings cost less than a suspicion and a refutation,
/// which go to all members.
pub(crate) fn flap_delay<A: Address>(cx: &Context<'_, A>, id: &NodeId) -> Duration {
    let slot = cx.table.get(id).filter(|_| cx.rules.delays_announcement);
    let refutations = slot.map_or(0, |slot| slot.refutations(cx.now));
    // Zero, about the duration of a probe, three times that.
    let step = announce_delay(cx).max(cx.timing.probe_timeout() * 2) / cx.timing.backoff.factor();
    step * ((1 << refutations) - 1)
}

/// Returns the suspicion timeout of a member. A member that is known to leave gets the minimum: it
/// may have stopped, and its end is no failure.
pub(crate) fn suspicion_timeout_for<A: Address>(
    cx: &Context<'_, A>,
    id: &NodeId,
    accusers: usize,
) -> Duration {
    let slot = cx.table.get(id).filter(|_| cx.rules.needs_evidence);
    let leaves = slot.is_some_and(|slot| slot.member.claim.phase == Phase::Leaving);
    suspicion_timeout(cx, if leaves { Accusers::MAX } else { accusers })
}

/// Returns how long a process may be stalled, from the first ping that it leaves unanswered. A configuration with
/// faster probes than the presets asks for faster detection.
pub(crate) fn stall_timeout<A>(cx: &Context<'_, A>) -> Duration {
    6 * cx.config.detector.probe_interval.min(Duration::from_secs(1))
}

/// Returns whether a confirmed suspect has outlasted its timeout. It is still live only because it may be stalled, and
/// no other member should wait for it.
pub(crate) fn is_overdue<A: Address>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let accusers = slot.member.accusers();
    cx.rules.uses_connections
        && slot.status() == Status::Suspect
        && accusers >= ACCUSERS_NEEDED.min(cx.table.live().len())
        && slot.absence(cx.now) + announce_delay(cx) >= suspicion_timeout(cx, accusers)
}

/// Returns when a node looks at a suspicion again whose timeout ends at `deadline`.
pub(crate) fn next_check<A>(cx: &Context<'_, A>, deadline: Instant, is_accuser: bool) -> Instant {
    let recheck = cx.now + cx.rules.recheck_interval * cx.timing.backoff.factor().min(2);
    if deadline <= cx.now {
        recheck
    } else if cx.timing.is_congested() && !is_accuser {
        // Without rumours, the suspect may learn of the suspicion only from this node.
        deadline.min(recheck)
    } else {
        deadline
    }
}

fn suspicion_timeout<A: Address>(cx: &Context<'_, A>, accusers: usize) -> Duration {
    lifeguard_timeout(cx, timeout_floor(cx, typical_probe_duration(cx)), accusers)
}

/// Returns the shortest suspicion timeout that any member may have, whatever its RTTs.
pub(crate) fn min_suspicion_timeout<A: Address>(cx: &Context<'_, A>) -> Duration {
    let floor = timeout_floor(cx, cx.timing.probe_timeout());
    lifeguard_timeout(cx, floor, Accusers::MAX)
}

/// Returns the time that a suspicion needs where a probe takes so long: for private pings, the probes of the other
/// monitors, and the last probe. SWIM has none of these, and takes the shortest probe.
fn timeout_floor<A>(cx: &Context<'_, A>, probe: Duration) -> Duration {
    3 * if cx.rules.adapts_to_rtt { probe } else { cx.timing.probe_timeout() }
}

/// Returns how long a probe of a suspect takes, by the RTTs to all members.
fn typical_probe_duration<A>(cx: &Context<'_, A>) -> Duration {
    direct_timeout(cx, cx.paths.rtt()) * 2
}

/// Returns Lifeguard's LHA-Suspicion: the timeout falls from its maximum to its minimum with the
/// logarithm of the number of independent accusers.
fn lifeguard_timeout<A: Address>(
    cx: &Context<'_, A>,
    floor: Duration,
    accusers: usize,
) -> Duration {
    let cluster = cx.table.live().len() + 1;
    // log10(n) = log2(n) * 0.301; at least one, as in memberlist.
    let log10 = (log2(cluster) * 77 / 256).max(256);
    let min = floor.max(cx.timing.suspicion_timeout() * log10 / 256);
    let max = min * u32::from(cx.config.detector.suspicion_max_mult);
    // Confirmations that give the minimum: Lifeguard's K of three, which a record can name, or as
    // many as the cluster can give.
    let wanted = (Accusers::MAX - 1).min(cluster.saturating_sub(2));
    let confirmations = accusers.saturating_sub(1).min(wanted);
    if wanted == 0 {
        return min;
    }
    max - (max - min) * log2(confirmations + 1) / log2(wanted + 1)
}

/// Returns the logarithm to base 2 in 256ths, linear between powers of two; 0 for 0. Integer
/// arithmetic, so that every target agrees.
fn log2(n: usize) -> u32 {
    let Some(whole) = n.checked_ilog2() else { return 0 };
    let fraction = ((n as u64) << 8 >> whole) as u32 & 0xff;
    whole * 256 + fraction
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;
    use crate::membership::testing::World;

    #[test]
    fn confirmations_shorten_timeout() {
        let mut world = World::new(Config::lan().lifeguard(), 99);
        let seconds: Vec<_> = (1..=4)
            .map(|accusers| lifeguard_timeout(&world.cx(), Duration::ZERO, accusers).as_millis())
            .collect();
        // log10(100) is 505/256 here, 1.4% too low. The minimum is five times that.
        assert_eq!(seconds, [59_179, 34_521, 22_192, 9_863]);
    }

    #[test]
    fn two_nodes_cannot_confirm_each_other() {
        assert_eq!(
            lifeguard_timeout(&World::new(Config::lan(), 1).cx(), Duration::ZERO, 1),
            Duration::from_millis(750)
        );
    }

    #[test]
    fn log2_interpolates_linearly() {
        assert_eq!([0, 1, 2, 3, 4, 1024].map(log2), [0, 0, 256, 384, 512, 2560]);
    }
}
