//! Suspicion timeouts and announcement delays.
//!
//! ```text
//! probe fails  timeout starts   announcement               deadline
//! | flap_delay | announce_delay |            | final probe |
//! |<--------- private --------->|
//!              |<----------- suspicion timeout ----------->|
//! ```
//!
//! The timeout follows Lifeguard. Its minimum is `suspicion_timeout` × max(1, log10 n) for n live members, but at least
//! three probes. Its maximum is `suspicion_max_mult` times the minimum. It falls from the maximum with one accuser to
//! the minimum with four, or with as many as the cluster has. With `Config::lan()`, 100 members and a short RTT, one to
//! four accusers give 9 s, 5.25 s, 3.375 s and 1.5 s. With the default detector, bystanders keep the maximum.

use core::time::Duration;

use super::probe::direct_timeout;
use crate::member::{Accusers, Phase, Slot};
use crate::membership::context::Context;
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::util::backoff::Backoff;
use crate::{Address, Instant, NodeId, Status};

/// Minimum suspicion timeout in probes: one each for the private pings, the other monitors and the final probe.
const MIN_PROBES: u32 = 3;

/// The [`stall_timeout`] in probe intervals, and the longest interval that it scales with.
const STALL_INTERVALS: u32 = 6;
const MAX_STALL_INTERVAL: Duration = Duration::from_secs(1);

/// The backoff at most doubles the interval at which a suspicion is rechecked.
const MAX_RECHECK_FACTOR: u32 = 2;

/// 1 and log10(2) in fixed point, with eight fractional bits.
const FIXED_ONE: u32 = 256;
const FIXED_LOG10_2: u32 = 77;

/// Returns how long an accuser keeps pinging before it announces a suspicion. A merely slow member responds by then.
/// The delay is part of the suspicion timeout, and is not added to it.
pub(crate) fn announce_delay<A: Address>(cx: &Context<'_, A>) -> Duration {
    if !cx.rules.delays_announcement {
        return Duration::ZERO;
    }
    let minimum = suspicion_timeout(cx, Accusers::MAX);
    // Leave time for the rumour, the other monitors' probes and the final probe.
    let reserved = cx.timing.rumor_interval() + typical_probe_duration(cx) * 2;
    minimum.saturating_sub(reserved).min(minimum / MIN_PROBES)
}

/// Returns how much later the suspicion timeout starts for a member that refuted recently: one step after one
/// refutation, and three steps after more. A step is about as long as a probe with an unknown RTT.
///
/// Such a member may be lossy or slow at times, and a few pings cost less than sending a suspicion and its refutation
/// to all members. If this node had to refute too, one refutation is due to the network.
pub(crate) fn flap_delay<A: Address>(cx: &Context<'_, A>, id: &NodeId) -> Duration {
    if !cx.rules.delays_announcement {
        return Duration::ZERO;
    }
    let refutations = cx.table.get(id).map_or(0, |slot| slot.refutations(cx.now));
    let excused = cx.timing.health.was_accused(cx.now).into();
    let step = announce_delay(cx).max(cx.timing.probe_timeout() * 2) / cx.timing.backoff.factor();
    step * (Backoff::new(refutations.saturating_sub(excused)).factor() - 1)
}

/// Returns a member's suspicion timeout. A leaving member gets the minimum, because it is expected to stop, and will be
/// reported as left instead of failed.
pub(crate) fn suspicion_timeout_for<A: Address>(
    cx: &Context<'_, A>,
    id: &NodeId,
    accusers: usize,
) -> Duration {
    let gets_minimum = cx.rules.needs_evidence
        && cx.table.get(id).is_some_and(|slot| slot.member.claim.phase == Phase::Leaving);
    suspicion_timeout(cx, if gets_minimum { Accusers::MAX } else { accusers })
}

/// Returns how long a member that still sends or accepts connections may stall, counted from its first unanswered ping.
/// A shorter probe interval than the presets' asks for faster detection, so it shortens this timeout too.
pub(crate) fn stall_timeout<A>(cx: &Context<'_, A>) -> Duration {
    STALL_INTERVALS * cx.config.detector.probe_interval.min(MAX_STALL_INTERVAL)
}

/// Returns whether a confirmed suspect has outlasted its timeout. It is still live only because it may be stalled, and
/// no other member should wait for it.
pub(crate) fn is_overdue<A: Address>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let accusers = slot.member.accusers();
    cx.rules.needs_evidence
        && slot.status() == Status::Suspect
        && accusers >= ACCUSERS_NEEDED.min(cx.table.live_count())
        && slot.absence(cx.now) + announce_delay(cx) >= suspicion_timeout(cx, accusers)
}

/// Returns when a suspicion's timer fires next: at its `deadline`, and periodically after that.
pub(crate) fn next_check<A>(cx: &Context<'_, A>, deadline: Instant, is_accuser: bool) -> Instant {
    let factor = cx.timing.backoff.factor().min(MAX_RECHECK_FACTOR);
    let recheck = cx.now + cx.rules.recheck_interval * factor;
    if deadline <= cx.now {
        recheck
    } else if cx.timing.is_congested() && !is_accuser {
        // Pushes may be lost, so the suspect may learn of the suspicion only from this node.
        deadline.min(recheck)
    } else {
        deadline
    }
}

fn suspicion_timeout<A: Address>(cx: &Context<'_, A>, accusers: usize) -> Duration {
    let probe =
        if cx.rules.adapts_to_rtt { typical_probe_duration(cx) } else { cx.timing.probe_timeout() };
    lifeguard_timeout(cx, MIN_PROBES * probe, accusers)
}

/// Returns the shortest suspicion timeout for any RTT. The shortest probe takes one probe timeout.
pub(crate) fn min_suspicion_timeout<A: Address>(cx: &Context<'_, A>) -> Duration {
    lifeguard_timeout(cx, MIN_PROBES * cx.timing.probe_timeout(), Accusers::MAX)
}

/// Returns how long a healthy node probes a suspect, given the average RTT over all members.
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
    let cluster_size = cx.table.live_count() + 1;
    // The scale is at least one, as in memberlist.
    let log10 = (log2(cluster_size) * FIXED_LOG10_2 / FIXED_ONE).max(FIXED_ONE);
    let min = floor.max(cx.timing.suspicion_timeout() * log10 / FIXED_ONE);
    let max = min * u32::from(cx.config.detector.suspicion_max_mult);
    // Lifeguard's K is three. Neither the suspect nor its first accuser can confirm.
    let max_confirmations = (Accusers::MAX - 1).min(cluster_size.saturating_sub(2));
    if max_confirmations == 0 {
        return min;
    }
    let confirmations = accusers.saturating_sub(1).min(max_confirmations);
    max - (max - min) * log2(confirmations + 1) / log2(max_confirmations + 1)
}

/// Returns log2(n) in fixed point, interpolated linearly between powers of two, or 0 for 0. Integer arithmetic gives
/// the same result on every platform.
fn log2(n: usize) -> u32 {
    let Some(whole) = n.checked_ilog2() else { return 0 };
    let fraction = ((n as u64) << 8 >> whole) as u32 & 0xff;
    whole * FIXED_ONE + fraction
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
        let millis: Vec<_> = (1..=4)
            .map(|accusers| lifeguard_timeout(&world.cx(), Duration::ZERO, accusers).as_millis())
            .collect();
        // log10(100) is 505/256 here, 1.4% too low. The minimum is five times that.
        assert_eq!(millis, [59_179, 34_521, 22_192, 9_863]);
    }

    #[test]
    fn lan_preset_has_the_documented_times() {
        let mut world = World::new(Config::lan(), 99);
        world.paths.on_rtt_sample(Duration::from_millis(2));
        let cx = world.cx();
        let timeouts = [1, 2, 3, 4].map(|accusers| suspicion_timeout(&cx, accusers).as_millis());
        assert_eq!(timeouts, [9_000, 5_250, 3_375, 1_500]);
        assert_eq!(typical_probe_duration(&cx).as_millis(), 500);
        assert_eq!(announce_delay(&cx).as_millis(), 400);
        assert_eq!(stall_timeout(&cx).as_millis(), 6_000);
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
