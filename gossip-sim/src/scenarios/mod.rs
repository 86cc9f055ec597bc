//! Randomised tests of the protocol. Each generates a whole run from a seed, and panics if an invariant is violated.

mod absences;
mod churn;
pub(crate) mod deliveries;
mod faults;
mod lease_turns;
mod leases;
mod messages;
mod mix;
mod partitions;

pub use absences::random_absences;
pub use churn::random_churn;
pub use deliveries::{DeliveryCounts, random_deliveries};
pub use faults::random_faults;
pub use lease_turns::random_lease_turns;
pub use leases::{LeaseCounts, random_leases};
pub use messages::random_messages;
pub use partitions::random_partitions;
