//! The payloads that a member has received, and their delays.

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

/// The payloads of others that one member has received.
#[derive(Clone, Default)]
pub(crate) struct Arrivals {
    pub(crate) count: u64,
    /// The time of the last one.
    pub(crate) last: Instant,
    /// Their number by delay in milliseconds. A run can have too many to keep each delay.
    histogram: Vec<u64>,
}

impl Arrivals {
    pub(crate) fn add(&mut self, now: Instant, payload: &[u8]) {
        self.count += 1;
        self.last = now;
        if let Some(age) = age_ms(payload, now) {
            let bucket = age.ceil() as usize;
            self.histogram.resize(self.histogram.len().max(bucket + 1), 0);
            self.histogram[bucket] += 1;
        }
    }
}

/// Returns the seconds within which 99 % of the payloads reached these members.
pub(super) fn p99_seconds(members: &[&Arrivals]) -> Option<f64> {
    let total: u64 = members.iter().flat_map(|member| &member.histogram).sum();
    let buckets = members.iter().map(|member| member.histogram.len()).max()?;
    let mut arrived = 0;
    let millis = (0..buckets).find(|&bucket| {
        arrived += members.iter().filter_map(|member| member.histogram.get(bucket)).sum::<u64>();
        arrived * 100 >= total * 99
    });
    millis.map(|millis| millis as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_covers_all_members() {
        let mut members = [Arrivals::default(), Arrivals::default()];
        assert_eq!(p99_seconds(&members.each_ref()), None);
        let mut payload = [0; 8];
        stamp(&mut payload, Instant::from_micros(5_000));
        for delay in 1..=200 {
            members[delay % 2].add(Instant::from_micros(5_000 + 1_000 * delay as u64), &payload);
        }
        assert_eq!(p99_seconds(&members.each_ref()), Some(0.198));
    }
}
