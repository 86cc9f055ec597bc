//! The operations that a measurement needs from either system.

use std::time::Duration;

use crate::Error;
use crate::broadcast::Received;
use crate::simulated::Nodes;

/// The resolution of all times.
pub(super) const TICK: Duration = Duration::from_micros(100);

/// The members of a swarm, numbered as they join.
pub(super) trait Members: Nodes {
    /// Starts the next member, which joins through the seeds.
    fn join(&mut self);

    /// Publishes a payload to all members.
    fn publish(&mut self, member: u32, payload: &[u8]) -> Result<(), Error>;

    /// Crashes all other members.
    fn crash_all_but(&mut self, survivors: &[u32]);

    /// Cuts these members off from the others.
    fn split(&mut self, side: &[u32]);

    /// Heals the partition. The members are not notified.
    fn heal(&mut self);

    /// Returns what the members received since the last call.
    fn take_received(&mut self) -> Received;

    /// Returns the most hops that a message took since the last call.
    fn take_last_hop(&mut self) -> u16;

    /// Returns the number of peers of all members combined.
    fn links(&self) -> usize;

    /// Ends the swarm and returns the state machines of its members.
    fn into_states(self) -> Vec<impl Sized>;
}
