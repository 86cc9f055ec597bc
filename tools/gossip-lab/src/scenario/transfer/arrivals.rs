//! The payloads that a member has received, and their delays.

use std::collections::BTreeMap;

use gossip_core::Instant;

/// Writes the time of publication into a payload, if it has room for it.
pub(crate) fn stamp(payload: &mut [u8], now: Instant) {
    if let Some(first) = payload.first_chunk_mut() {
        *first = now.as_micros().to_le_bytes();
    }
}

/// Returns the milliseconds since a payload was [stamped](stamp).
pub(crate) fn age_ms(payload: &[u8], now: Instant) -> Option<f64> {
    let published = Instant::from_micros(u64::from_le_bytes(*payload.first_chunk()?));
    Some(now.saturating_duration_since(published).as_secs_f64() * 1e3)
}

/// The payloads that one member has received from others.
#[derive(Clone, Default)]
pub(crate) struct Arrivals {
    pub(crate) count: u64,
    /// The time of the last one.
    pub(crate) last: Instant,
    /// A histogram of their delays in tenths of a millisecond. A run can have too many to keep each delay.
    histogram: BTreeMap<u64, u64>,
}

impl Arrivals {
    pub(crate) fn add(&mut self, now: Instant, payload: &[u8]) {
        self.count += 1;
        self.last = now;
        if let Some(age) = age_ms(payload, now) {
            *self.histogram.entry((10.0 * age).ceil() as u64).or_default() += 1;
        }
    }
}

/// Returns the seconds within which a percentage of the payloads reached these members.
pub(super) fn percentile(members: &[&Arrivals], percent: u64) -> Option<f64> {
    let mut buckets: Vec<_> = members.iter().flat_map(|member| &member.histogram).collect();
    buckets.sort_unstable();
    let total: u64 = buckets.iter().map(|(_, count)| *count).sum();
    let mut arrived = 0;
    for (delay, count) in buckets {
        arrived += count;
        if arrived * 100 >= total * percent {
            return Some(*delay as f64 / 1e4);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_covers_all_members() {
        let mut members = [Arrivals::default(), Arrivals::default()];
        assert_eq!(percentile(&members.each_ref(), 99), None);
        let mut payload = [0; 8];
        stamp(&mut payload, Instant::from_micros(5_000));
        for delay in 1..=200 {
            members[delay % 2].add(Instant::from_micros(5_000 + 1_000 * delay as u64), &payload);
        }
        assert_eq!(percentile(&members.each_ref(), 99), Some(0.198));
        assert_eq!(percentile(&members.each_ref(), 50), Some(0.1));
    }
}
