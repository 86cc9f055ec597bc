//! RTTs between members.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::member::ranking::Scores;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts::between;
use crate::{Address, Member, NodeId, Status};

/// **Latency**: RTT estimates, based on zones.
impl<A: Address> Node<A> {
    /// Returns the estimated RTT between any two members, without sending any packets.
    ///
    /// Between this node and the members that it monitors (up to eight), the estimate comes from its own probes. For
    /// any other pair, it is the RTT between their zones. A member's zone is its `zone` tag, a path that starts with
    /// the region, such as `eu-west/a`. Once a minute, one member in each region measures the RTT within a zone, to the
    /// other zones in its region, and to every other region. It publishes an update when an RTT changes by a quarter.
    ///
    /// The RTTs between zones are replicated through the [key-value store](crate::NodeBuilder::keys), so this node and
    /// at least one member in each region must have it attached.
    ///
    /// Returns `None` if a member is unknown, or if it has no zone and this node does not monitor it. It also returns
    /// `None` for a few seconds after a new region appears, and within a region for a few seconds after another member
    /// takes over the measurements there.
    #[must_use]
    pub fn rtt(&self, one: &NodeId, other: &NodeId) -> Option<Duration> {
        let members = [self.member(one)?, self.member(other)?];
        let measured = match members.map(|member| member.id == self.local().id) {
            _ if one == other => Some(Duration::ZERO),
            [true, _] => self.membership.detector().rtt(other),
            [_, true] => self.membership.detector().rtt(one),
            _ => None,
        };
        let table = &self.membership.state.table;
        measured.or_else(|| between(table, members.map(|member| table.zone_from_tag(member))))
    }

    /// Returns the members that are up and match `fits`, nearest first.
    ///
    /// This node comes first, followed by the members in its zone, then those in its region, and then all others. Each
    /// group is sorted by [RTT](Self::rtt), with unknown RTTs last. Members without a `zone` tag belong to the last
    /// group. Ties are broken differently on each node, which spreads the load across equally near members.
    ///
    /// # Examples
    ///
    /// ```
    /// # use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};
    /// # let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u8).tags([("api", "8080")]);
    /// # let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    /// let servers = node.nearest(|member| member.tag("api").is_some());
    /// assert_eq!(servers.first(), Some(&node.local()));
    /// ```
    #[must_use]
    pub fn nearest(&self, mut fits: impl FnMut(&Member<A>) -> bool) -> Vec<&Member<A>> {
        let own = self.local().id;
        let table = &self.membership.state.table;
        let here = table.zone_from_tag(self.local());
        let scores = Scores::of(own.as_bytes());
        let up = self.candidates().filter(|member| member.status() == Status::Up);
        let mut members: Vec<_> = up.filter(|member| fits(member)).collect();
        members.sort_by_cached_key(|member| {
            let zone = table.zone_from_tag(member);
            let shares = |is_same: bool| is_same && here != Zone::NONE;
            let group =
                [member.id == own, shares(zone == here), shares(zone.region() == here.region())];
            let rtt =
                self.membership.detector().rtt(&member.id).or_else(|| between(table, [here, zone]));
            (group.map(|is_in| !is_in), rtt.unwrap_or(Duration::MAX), scores.get(&member.id))
        });
        members
    }
}
