//! How overloaded the swarm is, by the receipts that come late.
//!
//! A member talks to each contact too rarely to learn of an overload from its round trips alone. It would take queues
//! for losses, and each copy that it repeats would make them longer.

use core::time::Duration;

use crate::swarm::contacts::contact::MIN_PATIENCE;
use crate::swarm::subtree::Name;

const MAX_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(crate) struct Congestion {
    /// What a member adds to each wait for a copy or its receipt.
    pub(crate) delay: Duration,
    /// The contact that has last raised it. One alone does so only once.
    witness: Option<Name>,
}

impl Congestion {
    /// Notes a receipt, and by how much it came later than its contact usually answers.
    pub(super) fn on_receipt(&mut self, from: Name, lateness: Duration) {
        if lateness.is_zero() {
            self.delay -= self.delay / 256;
        } else if lateness > self.delay && self.witness.replace(from) != Some(from) {
            self.delay = lateness.min(4 * self.delay + MIN_PATIENCE).min(MAX_DELAY);
        }
    }

    pub(crate) fn on_round(&mut self) {
        self.delay = self.delay * 3 / 4;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ShortId;

    #[test]
    fn delay_takes_several_witnesses_and_fades() {
        let mut congestion = Congestion::default();
        let delays = [1, 1, 2, 3, 4, 5].map(|life| {
            congestion.on_receipt(Name { short: ShortId(0), life }, Duration::from_secs(9));
            congestion.delay.as_millis()
        });
        assert_eq!(delays, [10, 10, 50, 210, 850, 1_000]);
        (0..20).for_each(|_| congestion.on_round());
        assert_eq!(congestion.delay.as_millis(), 3);
    }
}
