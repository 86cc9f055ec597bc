//! Eviction from a full table.

use crate::Instant;

/// Returns the time with this rank in sorted order, or the origin without any.
///
/// It halves the span of the times until one is left. That reads them some dozen times, but takes far less
/// code than a selection by comparisons, which counts on a microcontroller.
pub(crate) fn nth_time(times: &[Instant], rank: usize) -> Instant {
    let micros = || times.iter().map(|time| time.as_micros());
    let mut low = micros().min().unwrap_or(0);
    let mut high = micros().max().unwrap_or(0);
    while low < high {
        let middle = low.midpoint(high);
        if micros().filter(|time| *time <= middle).count() > rank {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Instant::from_micros(low)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn nth_time_matches_sorting(micros in prop::collection::vec(prop_oneof![0..9u64, any::<u64>()], 1..40)) {
            let times: Vec<_> = micros.into_iter().map(Instant::from_micros).collect();
            let mut sorted = times.clone();
            sorted.sort_unstable();
            prop_assert!((0..times.len()).map(|rank| nth_time(&times, rank)).eq(sorted));
        }
    }
}
