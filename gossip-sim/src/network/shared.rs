//! Links that several hosts share.

use super::link::{Link, LinkState, LinkStats};

/// The endpoints of a link that several nodes share. Give it a rate and a queue with
/// [`Sim::set_shared_link`](crate::Sim::set_shared_link).
///
/// The datagrams and streams of all these nodes wait in the same queue, so one node's retries delay the others' acks.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use gossip_core::Config;
/// use gossip_sim::{Link, SharedLink, Sim, SimConfig};
///
/// let mut sim = Sim::formed_cluster(6, SimConfig::new(1), &Config::lan());
/// let wan = SharedLink::between(0..3, 3..6);
/// sim.set_shared_link(&wan, Some(Link::mbit(0.5).queue(Duration::from_millis(500))));
/// sim.run_for(Duration::from_secs(10));
///
/// let stats = sim.shared_link_stats(&wan);
/// assert!(stats.forward.bytes > 0 && stats.reverse.bytes > 0);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedLink {
    /// The nodes at each end, sorted. On a bus, all nodes are at both ends.
    pub(crate) near: Vec<usize>,
    pub(crate) far: Vec<usize>,
}

impl SharedLink {
    /// Describes a full-duplex link between two groups of nodes, such as two sites.
    ///
    /// Each direction has the whole rate and a queue of its own. Packets within a group do not cross the link.
    ///
    /// # Panics
    ///
    /// Panics if a node is in both groups.
    #[must_use]
    pub fn between(
        near: impl IntoIterator<Item = usize>,
        far: impl IntoIterator<Item = usize>,
    ) -> Self {
        let link = Self { near: sorted(near), far: sorted(far) };
        if let Some(node) = link.near.iter().find(|&&node| link.connects(node, node)) {
            panic!("node {node} is at both ends of the link");
        }
        link
    }

    /// Describes a bus without collisions: all packets between these nodes share one rate and one queue.
    #[must_use]
    pub fn bus(nodes: impl IntoIterator<Item = usize>) -> Self {
        let nodes = sorted(nodes);
        Self { near: nodes.clone(), far: nodes }
    }

    /// Returns whether the forward direction leads from one node to the other.
    fn connects(&self, from: usize, to: usize) -> bool {
        self.near.binary_search(&from).is_ok() && self.far.binary_search(&to).is_ok()
    }
}

fn sorted(nodes: impl IntoIterator<Item = usize>) -> Vec<usize> {
    let mut nodes: Vec<_> = nodes.into_iter().collect();
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

/// The counters of a [`SharedLink`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharedLinkStats {
    /// The traffic from the first group to the second, or all traffic of a bus.
    pub forward: LinkStats,
    /// The traffic from the second group to the first. It is zero for a bus.
    pub reverse: LinkStats,
}

/// All shared links. Times are microseconds.
#[derive(Default)]
pub(crate) struct SharedLinks(Vec<Direction>);

/// One direction of a shared link.
struct Direction {
    place: SharedLink,
    state: LinkState,
}

impl SharedLinks {
    pub(crate) fn set(&mut self, now: u64, place: &SharedLink, link: Option<Link>) {
        for place in directions(place) {
            let index = match self.position(&place) {
                Some(index) => index,
                None => {
                    self.0.push(Direction { place, state: LinkState::default() });
                    self.0.len() - 1
                }
            };
            self.0[index].state.set(now, link);
        }
    }

    /// Removes all limits, but keeps the counters.
    pub(crate) fn reset(&mut self, now: u64) {
        for direction in &mut self.0 {
            direction.state.set(now, None);
        }
    }

    pub(crate) fn stats(&self, now: u64, place: &SharedLink) -> SharedLinkStats {
        let known = directions(place).filter_map(|place| self.position(&place));
        let mut stats = known.map(|index| self.0[index].state.stats(now));
        let forward = stats.next().unwrap_or_default();
        let reverse = stats.next().unwrap_or_default();
        SharedLinkStats { forward, reverse }
    }

    /// Passes a packet of `size` bytes through the links on its path. Returns when it has crossed the slowest one,
    /// unless a queue is full.
    #[inline]
    pub(crate) fn transmit(
        &mut self,
        now: u64,
        from: usize,
        to: usize,
        size: usize,
    ) -> Option<u64> {
        let mut crossed = now;
        for direction in self.0.iter_mut().filter(|it| it.place.connects(from, to)) {
            crossed = crossed.max(direction.state.transmit(now, size)?);
        }
        Some(crossed)
    }

    pub(super) fn is_limited(&self, from: usize, to: usize) -> bool {
        self.0.iter().any(|it| it.state.is_limited() && it.place.connects(from, to))
    }

    fn position(&self, place: &SharedLink) -> Option<usize> {
        self.0.iter().position(|direction| direction.place == *place)
    }
}

/// Iterates over the forward direction, and the reverse one unless the link is a bus.
fn directions(place: &SharedLink) -> impl Iterator<Item = SharedLink> {
    let reverse = SharedLink { near: place.far.clone(), far: place.near.clone() };
    let reverse = (reverse != *place).then_some(reverse);
    std::iter::once(place.clone()).chain(reverse)
}
