//! Random draws, and statistics of samples.

use gossip_sim::raw::Random;

/// Draws a number whose logarithm is uniform, so that each order of magnitude is equally likely.
pub(super) fn log_uniform(random: &mut Random, min: f64, max: f64) -> f64 {
    min * libm::pow(max / min, random.below(1_001) as f64 / 1e3)
}

/// Returns all members except `spared` random ones.
pub(super) fn all_but(random: &mut Random, members: usize, spared: usize) -> Vec<usize> {
    let mut rest: Vec<_> = (0..members).collect();
    for _ in 0..spared {
        rest.remove(random.below(rest.len() as u64) as usize);
    }
    rest
}

pub(super) fn mean(numbers: &[f64]) -> f64 {
    numbers.iter().sum::<f64>() / numbers.len() as f64
}

/// Returns a quantile of the numbers by nearest rank, or zero if there are none.
pub(super) fn quantile(numbers: &[f64], share: f64) -> f64 {
    let mut ascending = numbers.to_vec();
    ascending.sort_unstable_by(f64::total_cmp);
    let rank = (share * ascending.len() as f64).ceil() as usize;
    ascending.get(rank.saturating_sub(1)).copied().unwrap_or_default()
}

/// Returns the exact one-sided 95% upper confidence bound on the mean of a Poisson distribution with this many observed
/// events: the mean at which at most this many occur with a probability of 5%.
pub(super) fn poisson_upper95(events: u64) -> f64 {
    let cumulative = |mean: f64| -> f64 {
        let term = |i: f64| libm::exp(i * libm::log(mean) - mean - libm::lgamma(i + 1.0));
        (0..=events).map(|i| term(i as f64)).sum()
    };
    let mut low = events as f64;
    let mut high = 2.0 * events as f64 + 10.0;
    // Bisection.
    for _ in 0..64 {
        let middle = (low + high) / 2.0;
        if cumulative(middle) > 0.05 {
            low = middle;
        } else {
            high = middle;
        }
    }
    high
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_the_nearest_rank() {
        let numbers: Vec<f64> = (1..=1_000).rev().map(f64::from).collect();
        assert_eq!([0.0, 0.5, 0.999, 1.0].map(|q| quantile(&numbers, q)), [1.0, 500.0, 999.0, 1e3]);
        assert_eq!((quantile(&[], 0.5), quantile(&[7.0], 0.5)), (0.0, 7.0));
    }

    #[test]
    fn poisson_bounds_match_reference_values() {
        for (events, bound) in
            [(0, 2.9957), (1, 4.7439), (2, 6.2958), (10, 16.9622), (100, 118.0787)]
        {
            assert!((poisson_upper95(events) - bound).abs() < 1e-3, "{events}");
        }
    }
}
