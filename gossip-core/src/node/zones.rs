//! RTTs between members.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::member::ranking::Scores;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts::between;
use crate::{Address, Member, NodeId, Status};

/// RTTs between members, by their zones.
impl<A: Address> Node<A> {
    /// Returns the round-trip time between any two members, without sending anything.
    ///
    /// Between this node and the up to eight members that it watches, it is what the probes measure. For all others it
    /// is that between their zones, as the tag `zone` names them: a path such as `eu-west/a`, which begins with the
    /// region. One member of each region measures the way within a zone, to the other zones of the region, and to each
    /// other region, once a minute.
    ///
    /// Returns `None` for an unknown member, for one without a zone that this node does not watch, and in the seconds
    /// until a new region is measured. Within a region it does so for some seconds, too, when another member begins to
    /// measure there. The RTTs between zones travel as [keys](crate::NodeBuilder::keys): this node needs them, and so
    /// does one member of each region.
    #[must_use]
    pub fn rtt(&self, one: &NodeId, other: &NodeId) -> Option<Duration> {
        let members = [self.member(one)?, self.member(other)?];
        let measured = match members.map(|member| member.id == self.local().id) {
            _ if one == other => Some(Duration::ZERO),
            [true, _] => self.membership.detector().rtt(other),
            [_, true] => self.membership.detector().rtt(one),
            _ => None,
        };
        measured.or_else(|| {
            self.zone_rtt(members.map(|member| self.membership.state.table.zone_from_tag(member)))
        })
    }

    /// Returns the members that are up and fit, the nearest first: this node, the others of its zone, those of its
    /// region, and then all others. Each of these groups is in the order of the [round trips](Self::rtt), with unknown
    /// ones last. Equally near members have another order on each node, so that their clients spread over them.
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
        let (own, here) =
            (self.local().id, self.membership.state.table.zone_from_tag(self.local()));
        let scores = Scores::of(own.as_bytes());
        let up = self.candidates().filter(|member| member.status() == Status::Up);
        let mut members: Vec<_> = up.filter(|member| fits(member)).collect();
        members.sort_by_cached_key(|member| {
            let zone = self.membership.state.table.zone_from_tag(member);
            let shares = |is_same: bool| is_same && here != Zone::NONE;
            let group =
                [member.id == own, shares(zone == here), shares(zone.region() == here.region())];
            let rtt =
                self.membership.detector().rtt(&member.id).or_else(|| self.zone_rtt([here, zone]));
            (group.map(|is_in| !is_in), rtt.unwrap_or(Duration::MAX), scores.get(&member.id))
        });
        members
    }

    fn zone_rtt(&self, zones: [Zone; 2]) -> Option<Duration> {
        between(&self.membership.state.table, zones)
    }
}
