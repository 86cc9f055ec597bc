//! The size and the load of a shared link.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_sim::{SharedLink, Sim};

use super::plan::{Ends, Plan};
use crate::scenario::Error;

/// The highest traffic after the deadline, relative to the steady traffic.
pub(super) const MAX_TRAFFIC_RATIO: f64 = 1.5;

/// A shared link. Its loads are shares of the rate, in the busier direction.
pub(super) struct Bottleneck {
    pub(super) ends: Ends,
    pub(super) place: SharedLink,
    /// In bytes per second.
    pub(super) rate: f64,
    /// The load that the plan expects in the steady state.
    budget: f64,
    /// The load with the workloads, before the link was limited.
    pub(super) steady: f64,
    /// The load in the last window.
    pub(super) load: f64,
    /// The seconds needed for the data that was missing at the end of the incident.
    pub(super) backlog: f64,
}

impl Bottleneck {
    /// Sizes a link for the workloads and for the idle traffic that it has carried in one `window`.
    pub(super) fn new(plan: &Plan, ends: Ends, sim: &Sim, window: Duration) -> Self {
        let place = ends.place();
        let [forward, reverse] = carried(sim, &place);
        let steady = forward.max(reverse) as f64 / window.as_secs_f64() + plan.budget(&ends);
        let rate = plan.rate(&ends, steady);
        Self { ends, place, rate, budget: steady / rate, steady: 0.0, load: 0.0, backlog: 0.0 }
    }

    /// Checks that the link is back at its usual load.
    pub(super) fn check(&self) -> Result<(), Error> {
        let limit = MAX_TRAFFIC_RATIO * self.steady.max(self.budget);
        if limit >= 1.0 {
            Err(format!("steady traffic needs {:.0}% of a link", 100.0 * self.steady))
        } else if self.load > limit {
            Err(format!("the load of a link stays at {:.0}%", 100.0 * self.load))
        } else {
            Ok(())
        }
    }
}

impl Display for Bottleneck {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Ends { near, far } = &self.ends;
        let [budget, steady, load] = [self.budget, self.steady, self.load].map(|it| 100.0 * it);
        write!(f, "link {near:?} to {far:?}: {:.0} kbit/s, ", self.rate * 8.0 / 1e3)?;
        write!(f, "budget {budget:.1}%, steady {steady:.1}%, final {load:.1}%, ")?;
        write!(f, "backlog {:.0}s", self.backlog)
    }
}

/// Returns the bytes that a link has accepted in each direction.
pub(super) fn carried(sim: &Sim, place: &SharedLink) -> [u64; 2] {
    let stats = sim.shared_link_stats(place);
    [stats.forward.bytes, stats.reverse.bytes]
}
