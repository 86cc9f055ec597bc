//! The survey, which measures RTTs between zones.
//!
//! A node probes the same eight members all the time, which is too few for network coordinates such as Vivaldi's.
//! Latency follows regions, so the `zone` tag and a few measurements predict it better.
//!
//! Once a minute, each region's *surveyor* takes seven RTT samples each in its zone, in its region and to every other
//! region. It publishes the medians in an internal key if one has changed. Every node finds the surveyor at the front
//! of its zone index, so there is no election. For a pair of regions, the surveyor of the region with the smaller
//! number takes precedence. A member that is no longer the surveyor removes its key. There is no survey beyond 1,024
//! zones.
//!
//! A survey has no deadline of its own. It advances with each ack, and whenever the node wakes up.

mod agreement;
mod handle;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use agreement::Agreement;

use crate::member::zone::label::{Region, Zone};
use crate::member::zone::rtts::{OWN_ZONE, read};
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId};

/// Maximum number of measured regions. All surveyors pick the same ones.
const MAX_REGIONS: usize = 64;

/// Number of RTT samples per destination, and the minimum that counts when the survey times out.
const SAMPLES: usize = 7;
const MIN_SAMPLES: usize = 3;

/// Probe intervals between surveys.
const PERIOD: u32 = 60;

/// Probe intervals between surveys if the topology has changed.
const MIN_PERIOD: u32 = 5;

/// Probe intervals after which a survey times out.
const MAX_DURATION: u32 = 10;

/// An RTT is republished if it changes by a quarter and by this many microseconds. Short RTTs often vary by a quarter.
const MIN_CHANGE: u32 = 1_000;

/// The measurement of RTTs between zones.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    rng: Rng,
    /// The start time and topology of the last survey.
    last: Option<(Instant, Topology)>,
    /// The destinations of the survey in progress.
    destinations: Vec<Destination>,
    agreement: Agreement,
}

/// The inputs whose change triggers a new survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Topology {
    zones: usize,
    own: Zone,
    is_alone: bool,
    /// Keys are voided with their generation.
    generation_tag: u32,
}

#[derive(Clone, Debug)]
struct Destination {
    region: Region,
    /// RTTs in microseconds. The first `count` are valid, and sorted.
    samples: [u32; SAMPLES],
    count: usize,
    ping: Option<Ping>,
}

#[derive(Clone, Copy, Debug)]
struct Ping {
    to: NodeId,
    nonce: u32,
    sent: Instant,
}

impl Survey {
    pub(crate) fn new(entropy: &[u8; 32]) -> Self {
        Self {
            rng: Rng::new(entropy, "zones"),
            last: None,
            destinations: Vec::new(),
            agreement: Agreement::default(),
        }
    }

    /// Cancels the survey. The next call to `advance` starts a new one immediately.
    pub(crate) fn stop(&mut self) {
        self.last = None;
        self.destinations = Vec::new();
    }

    /// Starts or advances a survey. Returns the value to publish if a finished survey differs enough from `published`.
    pub(crate) fn advance<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        published: &[u8],
    ) -> Option<Vec<u8>> {
        let interval = cx.config.detector.probe_interval;
        let topology = Topology::of(cx);
        let since = self.last.map(|(began, _)| cx.now.saturating_duration_since(began));
        let is_same = self.last.is_some_and(|(_, last)| last == topology);
        let is_over = |intervals| since.is_none_or(|since| since >= interval * intervals);
        if self.destinations.is_empty() {
            if is_over(if is_same { PERIOD } else { MIN_PERIOD }) {
                self.begin(cx, topology);
            }
        } else if is_over(MAX_DURATION) || self.destinations.iter().all(|to| to.count == SAMPLES) {
            return self.finish(published);
        }
        let lost_before = cx.now.saturating_sub(cx.config.detector.probe_timeout * 2);
        for destination in &mut self.destinations {
            if destination.ping.is_none_or(|ping| ping.sent < lost_before) {
                destination.ping(cx, &mut self.rng);
            }
        }
        None
    }

    fn begin<A: Address>(&mut self, cx: &Context<'_, A>, topology: Topology) {
        let zones = &cx.table.zones;
        let mut add = |region| {
            let destination = Destination { region, samples: [0; SAMPLES], count: 0, ping: None };
            self.destinations.push(destination);
        };
        if !topology.is_alone {
            add(OWN_ZONE);
        }
        // Skip the members without a zone, which sort first.
        let mut next = zones.before(Zone(1));
        for _ in 0..MAX_REGIONS {
            let Some((zone, _)) = zones.all().get(next) else { break };
            let region = zones.in_region(zone.region());
            if *zone != topology.own || region.len() > 1 {
                add(zone.region());
            }
            next = region.end;
        }
        self.last = Some((cx.now, topology));
    }

    /// Returns the value of the key, if it has to change. A destination that does not answer keeps its RTT.
    fn finish(&mut self, published: &[u8]) -> Option<Vec<u8>> {
        let differs = |to: &Destination| match (to.median(), read(published, to.region)) {
            (Some(_), Some(before)) => to.rules_out(before),
            (median, _) => median.is_some(),
        };
        let value = self.destinations.iter().any(differs).then(|| {
            let mut value = Vec::new();
            for to in &self.destinations {
                let micros = to.median().or_else(|| read(published, to.region));
                let Some(micros) = micros else { continue };
                // Not as one tuple, which Rust 1.95 miscompiled for x86-64. Later versions may still have that bug.
                value.extend_from_slice(&to.region.to_le_bytes());
                value.extend_from_slice(
                    postcard::to_slice(&micros, &mut [0; 5]).unwrap_or_default(),
                );
            }
            value
        });
        self.destinations.clear();
        value
    }

    /// Handles an ack. Returns its sender if it belongs to the survey.
    pub(crate) fn on_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        nonce: u32,
    ) -> Option<NodeId> {
        let is_match = |to: &&mut Destination| to.ping.is_some_and(|ping| ping.nonce == nonce);
        let destination = self.destinations.iter_mut().find(is_match)?;
        let ping = destination.ping.take()?;
        destination.add(cx.now.saturating_duration_since(ping.sent));
        destination.ping(cx, &mut self.rng);
        Some(ping.to)
    }
}

impl Topology {
    fn of<A: Address>(cx: &Context<'_, A>) -> Self {
        let zones = &cx.table.zones;
        let own = cx.table.own_zone();
        Self {
            zones: zones.all().len(),
            own,
            is_alone: zones.size(own) == 1,
            generation_tag: cx.table.local_tag(),
        }
    }
}

impl Destination {
    /// Pings a random member of the destination, if a sample is missing.
    fn ping<A: Address>(&mut self, cx: &mut Context<'_, A>, rng: &mut Rng) {
        if self.count == SAMPLES {
            return;
        }
        let zones = &cx.table.zones;
        let own = zones.before(cx.table.own_zone());
        let number = if self.region == OWN_ZONE {
            Some(own)
        } else {
            let others = zones.in_region(self.region).filter(|number| *number != own);
            others.clone().nth(rng.below(others.count().max(1)))
        };
        if let Some(to) = number.and_then(|number| cx.table.sample_in(rng, number, None)) {
            let nonce = rng.next_u32();
            self.ping = Some(Ping { to, nonce, sent: cx.now });
            cx.push(Effect::Ping { to, nonce, attach: None, ring: None });
        }
    }

    fn add(&mut self, rtt: Duration) {
        debug_assert!(self.count < SAMPLES, "a complete destination is not pinged");
        let micros = u32::try_from(rtt.as_micros()).unwrap_or(u32::MAX);
        let index = self.samples[..self.count].partition_point(|sample| *sample < micros);
        self.samples.copy_within(index..self.count, index + 1);
        self.samples[index] = micros;
        self.count += 1;
    }

    /// Returns whether all samples are well above an RTT, or all well below. A queue delays only some.
    fn rules_out(&self, rtt: u32) -> bool {
        let tolerance = MIN_CHANGE.max(rtt / 4);
        let samples = &self.samples[..self.count];
        samples.iter().all(|&sample| sample > rtt.saturating_add(tolerance))
            || samples.iter().all(|&sample| sample < rtt.saturating_sub(tolerance))
    }

    fn median(&self) -> Option<u32> {
        (self.count >= MIN_SAMPLES).then(|| self.samples[self.count / 2])
    }
}
