//! The distributions that a plan is drawn from.

use std::time::Duration;

use gossip_sim::raw::{Chance, Random};

pub(super) struct Dice(pub(super) Random);

impl Dice {
    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.0.happens(Chance::new(probability))
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Draws from a logarithmic scale.
    pub(super) fn scale(&mut self, min: f64, max: f64) -> f64 {
        let fraction = self.below(1 << 20) as f64 / f64::from(1 << 20);
        round(min * libm::pow(max / min, fraction))
    }

    pub(super) fn millis(&mut self, min: u32, max: u32) -> Duration {
        Duration::from_millis(self.scale(min.into(), max.into()).round() as u64)
    }
}

/// Rounds to two significant digits, which keeps a plan readable.
pub(super) fn round(number: f64) -> f64 {
    format!("{number:.1e}").parse().expect("it is a number")
}
