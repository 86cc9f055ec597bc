//! Eight fixed monitors per member, whose probes the member schedules.
//!
//! The members form eight rings, each in a different order. A node monitors its healthy successor in each ring, and
//! probes it once per *round* of eight probe intervals. On average, a node therefore sends and receives one probe per
//! interval.
//!
//! The monitored member keeps a schedule with one slot per ring, one interval apart. Each ack carries an *appointment*:
//! the time until the monitor's next slot. This spaces the probes evenly without a common clock.
//!
//! The rings ignore zones, because a detector confined to each zone could not see a whole zone fail.

use core::time::Duration;

use super::target::ProbeTarget;
use crate::id::ShortId;
use crate::member::Slot;
use crate::membership::context::Context;
use crate::util::rng::Rng;
use crate::util::rtt::Rtt;
use crate::{Address, Config, Instant, NodeId};

/// Number of monitors per member.
pub(crate) const RINGS: u8 = 8;

/// Rounds for which a monitor may miss its slot before the monitored member pings it.
const SILENT_ROUNDS: u32 = 2;

/// Number of consecutive probes acked only over TCP after which datagrams are reported as blocked.
const BLOCKED_AFTER_PROBES: u8 = 2;

const NEVER: Instant = Instant::from_micros(u64::MAX);

/// The members that this node monitors, and the schedule that it gives to its own monitors.
#[derive(Clone, Debug)]
pub(super) struct Rings {
    /// The next probe in each ring, or [`NEVER`] if it is empty. Separate from `monitored` for cache locality.
    deadlines: [Instant; RINGS as usize],
    monitored: [MonitoredMember; RINGS as usize],
    /// Closer successors that are still unverified. They are probed too, and monitored once they ack.
    candidates: [Option<Candidate>; RINGS as usize],
    /// The next wake-up while there is no member to monitor.
    idle_until: Instant,
    /// The start of the schedule. Slot `r` is `r` intervals later, and recurs each round.
    origin: Instant,
    /// When a monitor last pinged this node in each ring.
    last_pinged: [Instant; RINGS as usize],
}

/// An unverified successor.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    id: NodeId,
    distance: u64,
    deadline: Instant,
}

/// The member that this node monitors in one ring.
#[derive(Clone, Copy, Debug)]
struct MonitoredMember {
    id: Option<NodeId>,
    /// The ring distance from this node.
    distance: u64,
    rtt: Rtt,
    /// Number of consecutive probes that were acked only over TCP.
    stream_only_acks: u8,
    /// Whether the last probe was replaced by a random probe.
    was_skipped: bool,
}

impl MonitoredMember {
    const NONE: Self = Self {
        id: None,
        distance: u64::MAX,
        rtt: Rtt::UNKNOWN,
        stream_only_acks: 0,
        was_skipped: false,
    };

    fn new(id: NodeId, distance: u64) -> Self {
        Self { id: Some(id), distance, ..Self::NONE }
    }
}

impl Rings {
    pub(super) fn new(now: Instant, config: &Config, rng: &mut Rng) -> Self {
        Self {
            deadlines: [NEVER; RINGS as usize],
            monitored: [MonitoredMember::NONE; RINGS as usize],
            candidates: [None; RINGS as usize],
            idle_until: now + config.detector.probe_interval,
            origin: now + rng.within(config.detector.probe_interval),
            last_pinged: [now; RINGS as usize],
        }
    }

    pub(super) fn next_timeout(&self) -> Instant {
        let candidates = self.candidates.iter().flatten().map(|candidate| candidate.deadline);
        let next = candidates.chain(self.deadlines).fold(NEVER, Instant::min);
        if next == NEVER { self.idle_until } else { next }
    }

    /// Takes the next due target. Also pings this node's monitor in the same ring if it has missed its slots.
    pub(super) fn take<A: Address>(&mut self, cx: &mut Context<'_, A>) -> Option<ProbeTarget> {
        if self.idle_until <= cx.now {
            self.idle_until = cx.now + cx.config.detector.probe_interval;
        }
        let round = round_duration(cx.config);
        let mut candidates = self.candidates.iter_mut().flatten();
        if let Some(candidate) = candidates.find(|candidate| candidate.deadline <= cx.now) {
            candidate.deadline = cx.now + round;
            return Some(ProbeTarget::unmonitored(candidate.id));
        }
        let mut deadlines = (0..).zip(&mut self.deadlines);
        let (ring, deadline) = deadlines.find(|(_, deadline)| **deadline <= cx.now)?;
        *deadline = cx.now + round;
        let MonitoredMember { id, rtt, .. } = self.monitored[usize::from(ring)];
        let id = id?;
        let silent = cx.now.saturating_duration_since(self.last_pinged[usize::from(ring)]);
        if silent > round * SILENT_ROUNDS {
            self.last_pinged[usize::from(ring)] = cx.now;
            let monitor = monitor(cx, ring, cx.table.local().short);
            if let Some((monitor, _)) = monitor.verified.or(monitor.any) {
                cx.stats.detector.watchers_called += 1;
                cx.compare_digests(monitor);
            }
        }
        Some(ProbeTarget { id, ring: Some(ring), rtt })
    }

    /// Decides whether a random probe replaces the probe in `ring`.
    ///
    /// Only even rings skip, so a member waits at most two intervals for a ping. No ring skips twice in a row, so the
    /// member never has to prompt its monitor. A chance of 1/3 then skips 1/4 of an even ring's probes, or 1/8 of all.
    pub(super) fn should_skip(&mut self, rng: &mut Rng, ring: u8) -> bool {
        let was_skipped = &mut self.monitored[usize::from(ring)].was_skipped;
        *was_skipped = ring.is_multiple_of(2) && !*was_skipped && rng.below(3) == 0;
        *was_skipped
    }

    /// Monitors a healthy member in each ring in which it is the closest successor. An unverified member does not
    /// displace a verified one, and becomes a candidate instead.
    pub(super) fn consider_monitoring<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        rng: &mut Rng,
        slot: &Slot<A>,
    ) {
        let own = cx.table.local();
        if slot.short == own.short {
            return;
        }
        for (ring, monitored) in (0..).zip(&mut self.monitored) {
            let distance = distance(ring, own.short, slot.short);
            if distance >= monitored.distance {
                continue;
            }
            let index = usize::from(ring);
            let candidate = &mut self.candidates[index];
            let id = slot.member.id;
            let may_displace = monitored
                .id
                .is_none_or(|current| slot.is_verified() || !cx.table.is_verified(&current));
            if may_displace {
                *monitored = MonitoredMember::new(id, distance);
                self.deadlines[index] = first_probe_time(cx, rng);
                candidate.take_if(|candidate| candidate.distance >= distance);
            } else if candidate.is_none_or(|candidate| distance < candidate.distance) {
                *candidate = Some(Candidate { id, distance, deadline: first_probe_time(cx, rng) });
            }
        }
    }

    /// Replaces a suspect or departed member with the next healthy successor in each of its rings.
    pub(super) fn replace<A: Address>(&mut self, cx: &Context<'_, A>, rng: &mut Rng, id: NodeId) {
        let own = cx.table.local().short;
        for (ring, monitored) in (0..).zip(&mut self.monitored) {
            let index = usize::from(ring);
            let was_candidate = self.candidates[index].take_if(|known| known.id == id).is_some();
            let was_monitored = monitored.id == Some(id);
            if !was_candidate && !was_monitored {
                continue;
            }
            let Nearest { verified, any } = nearest(cx, |short| distance(ring, own, short));
            if was_monitored {
                *monitored = MonitoredMember::NONE;
                self.deadlines[index] = NEVER;
                if let Some((next, dist)) = verified.or(any) {
                    *monitored = MonitoredMember::new(next, dist);
                    self.deadlines[index] = first_probe_time(cx, rng);
                }
            }
            let nearer = any.filter(|(_, dist)| *dist < monitored.distance);
            self.candidates[index] = nearer.map(|(id, distance)| Candidate {
                id,
                distance,
                deadline: first_probe_time(cx, rng),
            });
        }
    }

    /// Returns the longest smoothed RTT to a monitored member.
    pub(super) fn longest_rtt(&self) -> Option<Duration> {
        self.monitored.iter().filter_map(|monitored| monitored.rtt.smoothed()).max()
    }

    /// Returns a member as a target, with its ring if this node monitors it.
    pub(super) fn target(&self, id: NodeId) -> ProbeTarget {
        let monitored = (0..).zip(&self.monitored).find(|(_, monitored)| monitored.id == Some(id));
        monitored.map_or(ProbeTarget::unmonitored(id), |(ring, monitored)| ProbeTarget {
            id,
            ring: Some(ring),
            rtt: monitored.rtt,
        })
    }

    /// Handles a monitored member's ack, which has an `rtt` if it is for the first ping. Returns `true` once when
    /// datagrams to the member appear to be blocked.
    pub(super) fn on_ack<A>(
        &mut self,
        cx: &Context<'_, A>,
        target: ProbeTarget,
        rtt: Option<Duration>,
        appointment: Option<Duration>,
        via_stream: bool,
    ) -> bool {
        let Some(ring) = target.ring.map(usize::from) else { return false };
        let monitored = &mut self.monitored[ring];
        if monitored.id != Some(target.id) {
            return false;
        }
        if let Some(rtt) = rtt {
            monitored.rtt.sample(rtt);
        }
        if let Some(wait) = appointment {
            // The ack travelled for half of the RTT; the next ping will for the other half.
            let wait = wait.saturating_sub(rtt.unwrap_or_default());
            self.deadlines[ring] = cx.now + wait.max(cx.config.detector.probe_interval / 2);
        }
        let acks = &mut monitored.stream_only_acks;
        *acks = if via_stream { acks.saturating_add(1) } else { 0 };
        *acks == BLOCKED_AFTER_PROBES
    }

    /// Returns a monitored member whose last probes were acked only over TCP.
    pub(super) fn blocked_member(&self) -> Option<NodeId> {
        self.monitored.iter().find(|member| member.stream_only_acks >= BLOCKED_AFTER_PROBES)?.id
    }

    /// Records a monitor's ping. Returns the time until its next slot.
    pub(super) fn appointment(&mut self, now: Instant, interval: Duration, ring: u8) -> Duration {
        debug_assert!(ring < RINGS, "the caller checks the ring of a received ping");
        self.last_pinged[usize::from(ring)] = now;
        let round = (interval * u32::from(RINGS)).as_micros() as u64;
        let first_slot = self.origin + interval * u32::from(ring);
        let since_slot = (now.as_micros() + round - first_slot.as_micros() % round) % round;
        let wait = Duration::from_micros(round - since_slot);
        // A ping that is up to half an interval early counts for the upcoming slot.
        if wait < interval / 2 { wait + interval * u32::from(RINGS) } else { wait }
    }

    /// Returns the time since a monitor last pinged this node.
    pub(super) fn time_since_pinged(&self, now: Instant) -> Duration {
        let last = self.last_pinged.iter().max().copied().unwrap_or(now);
        now.saturating_duration_since(last)
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        let candidates = self.candidates.iter_mut().flatten();
        let candidates = candidates.map(|candidate| &mut candidate.deadline);
        let pinged = self.last_pinged.iter_mut().chain([&mut self.idle_until]);
        for at in self.deadlines.iter_mut().chain(pinged).chain(candidates) {
            *at = *at + pause;
        }
    }
}

/// Returns the time between two probes in one ring.
pub(super) fn round_duration(config: &Config) -> Duration {
    config.detector.probe_interval * u32::from(RINGS)
}

/// Returns when to probe a new target first. The random delay saves probes when many members arrive at once, because
/// most are soon displaced by closer successors. The backoff scales it, because each new suspect is replaced in
/// turn, which would keep a link full.
fn first_probe_time<A>(cx: &Context<'_, A>, rng: &mut Rng) -> Instant {
    cx.now + rng.within(cx.timing.retry_interval().min(round_duration(cx.config)))
}

/// Notifies the other monitors of a suspect.
pub(super) fn notify_monitors<A: Address>(cx: &mut Context<'_, A>, suspect: NodeId) {
    let own = cx.table.local().short;
    let short = cx.table.short(&suspect);
    for ring in 0..RINGS {
        if let Some((to, dist)) = monitor(cx, ring, short).any
            && dist < distance(ring, own, short)
        {
            cx.ping_once(to, Some(suspect));
        }
    }
}

/// Returns a member's closest predecessor in a ring, excluding this node.
fn monitor<A: Address>(cx: &Context<'_, A>, ring: u8, of: ShortId) -> Nearest {
    // The subtraction wraps the member's distance from itself to the maximum.
    nearest(cx, |short| distance(ring, short, of).wrapping_sub(1))
}

/// The nearest healthy members, each with its distance.
#[derive(Clone, Copy, Debug, Default)]
struct Nearest {
    verified: Option<(NodeId, u64)>,
    any: Option<(NodeId, u64)>,
}

/// Returns the nearest healthy peer, and the nearest one that is also verified. Ids break ties.
fn nearest<A: Address>(cx: &Context<'_, A>, distance: impl Fn(ShortId) -> u64) -> Nearest {
    let own = cx.table.local().short;
    let mut nearest = Nearest::default();
    let healthy = cx.table.live().filter(|slot| slot.status().is_healthy());
    for slot in healthy.filter(|slot| slot.short != own) {
        let entry = (slot.member.id, distance(slot.short));
        let is_nearer = |known: Option<(NodeId, u64)>| {
            known.is_none_or(|(id, dist)| (entry.1, entry.0) < (dist, id))
        };
        if is_nearer(nearest.any) {
            nearest.any = Some(entry);
        }
        if slot.is_verified() && is_nearer(nearest.verified) {
            nearest.verified = Some(entry);
        }
    }
    nearest
}

/// Returns the clockwise distance in a ring, which is the same on all nodes.
pub(crate) fn distance(ring: u8, from: ShortId, to: ShortId) -> u64 {
    position(ring, to).wrapping_sub(position(ring, from))
}

/// Returns the position of a short id in a ring, by the finalizer of splitmix64. Short ids are keyed
/// hashes already, but each ring needs another order.
fn position(ring: u8, short: ShortId) -> u64 {
    let mut x = u64::from(ring + 1) << 32 | u64::from(short.0);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::membership::effect::Effect;
    use crate::membership::testing::{World, id};

    const SECOND: Duration = Duration::from_secs(1);

    fn rings(world: &mut World) -> (Rings, Rng) {
        let mut rng = Rng::new(&[7; 32], "rings");
        (Rings::new(world.now, &world.config, &mut rng), rng)
    }

    fn targets(rings: &Rings) -> Vec<Option<NodeId>> {
        rings.monitored.iter().map(|monitored| monitored.id).collect()
    }

    #[test]
    fn monitored_members_do_not_depend_on_arrival_order() {
        let mut world = World::new(Config::lan(), 50);
        let (mut rings, mut rng) = rings(&mut world);
        let mut expected = None;
        for order in [[1, 2, 3, 4, 5, 6], [6, 4, 2, 5, 3, 1]] {
            let mut rings = Rings { monitored: [MonitoredMember::NONE; 8], ..rings.clone() };
            for index in order {
                let cx = world.cx();
                rings.consider_monitoring(&cx, &mut rng, cx.table.get(&id(index)).unwrap());
            }
            let seen = targets(&rings);
            assert_eq!(expected.get_or_insert(seen.clone()), &seen);
        }
        for index in 1..=50 {
            let cx = world.cx();
            rings.consider_monitoring(&cx, &mut rng, cx.table.get(&id(index)).unwrap());
        }
        let before = targets(&rings);
        let lost = before[0].unwrap();
        let index = (1..=50).find(|&index| id(index) == lost).unwrap();
        world.accuse(index, crate::member::Level::Suspect, 1);
        rings.replace(&world.cx(), &mut rng, lost);
        assert_eq!(rings.target(lost).ring, None);
        world.learn(index, 1);
        let cx = world.cx();
        rings.consider_monitoring(&cx, &mut rng, cx.table.get(&lost).unwrap());
        assert_eq!(targets(&rings), before);
    }

    #[test]
    fn slots_are_one_interval_apart() {
        let mut world = World::new(Config::lan(), 0);
        let (mut rings, _) = rings(&mut world);
        world.now = rings.origin + SECOND / 4;
        let mut wait = |now, ring| rings.appointment(now, SECOND, ring);
        // A quarter of a second after the first slot.
        let quarters = |n: u32| SECOND * n / 4;
        assert_eq!(wait(world.now, 0), quarters(4 * 8 - 1));
        assert_eq!(wait(world.now, 1), quarters(4 - 1));
        assert_eq!(wait(world.now, 7), quarters(4 * 7 - 1));
        let early = rings.origin + quarters(3);
        assert_eq!(rings.appointment(early, SECOND, 1), quarters(4 * 8 + 1));
    }

    #[test]
    fn monitors_keep_their_appointments() {
        let mut world = World::new(Config::lan(), 1);
        let (mut rings, mut rng) = rings(&mut world);
        let cx = world.cx();
        rings.consider_monitoring(&cx, &mut rng, cx.table.get(&id(1)).unwrap());
        world.now = world.now + SECOND;
        for ring in 0..RINGS {
            let target = rings.take(&mut world.cx()).unwrap();
            assert_eq!(target, ProbeTarget { id: id(1), ring: Some(ring), rtt: Rtt::UNKNOWN });
            let rtt = Duration::from_millis(2);
            let wait = SECOND * u32::from(ring + 1);
            rings.on_ack(&world.cx(), target, Some(rtt), Some(wait), false);
        }
        assert_eq!(rings.take(&mut world.cx()), None);
        assert_eq!(rings.next_timeout(), world.now + Duration::from_millis(998));
    }

    #[test]
    fn missing_monitors_are_pinged() {
        let mut world = World::new(Config::lan(), 30);
        let (mut rings, mut rng) = rings(&mut world);
        let cx = world.cx();
        for slot in cx.table.live() {
            rings.consider_monitoring(&cx, &mut rng, slot);
        }
        let own = world.table.local().short;
        let before = |ring| {
            let dist = |slot: &&Slot<u32>| distance(ring, slot.short, own);
            world.table.live().min_by_key(dist).unwrap().member.id
        };
        let called = |to| {
            let nonce = world.table.cookie(&to, 0);
            Effect::Ping { to, nonce, attach: Some(id(0)), ring: None }
        };
        let expected: Vec<_> = (1..RINGS).map(|ring| called(before(ring))).collect();
        let round = SECOND * u32::from(RINGS);
        let visit = |rings: &mut Rings, world: &mut World, wait| {
            world.now = world.now + wait;
            rings.appointment(world.now, SECOND, 0);
            while rings.take(&mut world.cx()).is_some() {}
            world.effects()
        };
        assert_eq!(visit(&mut rings, &mut world, round * SILENT_ROUNDS), []);
        assert_eq!(visit(&mut rings, &mut world, round), expected, "only ring 0 has pinged");
        assert_eq!(visit(&mut rings, &mut world, round), [], "the prompts are rate-limited");
        assert_eq!(world.stats.detector.watchers_called, 7);
    }

    #[test]
    fn blocked_datagrams_are_reported_once() {
        let mut world = World::new(Config::lan(), 1);
        let (mut rings, mut rng) = rings(&mut world);
        let cx = world.cx();
        rings.consider_monitoring(&cx, &mut rng, cx.table.get(&id(1)).unwrap());
        let target = ProbeTarget { id: id(1), ring: Some(3), rtt: Rtt::UNKNOWN };
        let mut answer = |via_stream| rings.on_ack(&cx, target, None, None, via_stream);
        assert_eq!(
            [true, true, true, false, true, true].map(&mut answer),
            [false, true, false, false, false, true]
        );
    }
}
