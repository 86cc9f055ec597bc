//! Owners of keys among the members.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt::{self, Debug};

use super::Node;
use crate::member::ranking::{Ranking, Scores};
use crate::{Address, Member, Status};

/// Owners: which member should do a piece of work.
impl<A: Address> Node<A> {
    /// Returns the owner of a key: the one member that should do the work that the key names. All
    /// nodes with the same members name the same one, on every target, without a message. `None` only
    /// if this node is leaving or has stopped, and knows no other.
    ///
    /// Each key has its own order of all members, by rendezvous hashing. The owner is the first live
    /// one that does not leave. A suspect keeps its keys until it is dead. This node counts until
    /// it leaves or stops. If a member comes or goes, only its own keys change their owner.
    ///
    /// Nodes may disagree for as long as news takes to spread, and for longer in a partition: a key
    /// is then owned twice, or by a dead member. Work that must not run twice needs a lock as well.
    ///
    /// # Scores
    ///
    /// The member of the greatest score comes first, and of equal scores the smallest id. The score
    /// is the SipHash-1-3 of the sixteen bytes of the id. The two words of the hash's own key are the
    /// SipHash-1-3 of `key`, first under (0, 0) and then under (0, 1).
    ///
    /// ```
    /// # use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};
    /// # let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u8);
    /// # let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    /// let is_ours = |job: &str| node.owner_of(job).is_some_and(|owner| owner.id() == node.local().id());
    /// assert!(is_ours("clean up"), "a node alone owns all keys");
    /// ```
    #[must_use]
    pub fn owner_of(&self, key: impl AsRef<[u8]>) -> Option<&Member<A>> {
        let scores = Scores::of(key.as_ref());
        self.candidates().min_by_key(|member| (Reverse(scores.get(&member.id)), member.id))
    }

    /// Returns the first `count` members in the order of a key, the [owner](Self::owner_of) first:
    /// for replicas. There are fewer if there are fewer members.
    #[must_use]
    pub fn owners_of(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&Member<A>> {
        self.owners(key).take(count)
    }

    /// Begins a choice of the owners of a key by their properties. Without any it is that of
    /// [`owners_of`](Self::owners_of).
    ///
    /// ```
    /// # use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};
    /// # let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u8).tags([("role", "cache")]);
    /// # let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    /// let caches = node.owners("user 7").among(|member| member.tag("role") == Some("cache"));
    /// let replicas = caches.apart("zone").take(3);
    /// assert_eq!(replicas, [node.local()], "this node knows no other cache");
    /// ```
    pub fn owners(&self, key: impl AsRef<[u8]>) -> Owners<'_, 'static, A> {
        let scores = Scores::of(key.as_ref());
        Owners { node: self, scores, fits: |_| true, apart: None, weight: None }
    }

    /// Iterates over the members that own keys.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = &Member<A>> {
        let (own, stopped) = (self.local().id, self.membership.state.is_stopped);
        self.members().filter(move |member| match member.status() {
            _ if stopped && member.id == own => false,
            Status::Up | Status::Suspect => true,
            Status::Leaving | Status::Dead | Status::Left => false,
        })
    }
}

/// A choice of the owners of one key, which [`Node::owners`] begins and [`take`](Self::take) ends. All nodes that
/// know the same members with the same tags make the same choice, on every target.
#[must_use = "`take` returns the owners"]
pub struct Owners<'a, 't, A, F = fn(&Member<A>) -> bool> {
    node: &'a Node<A>,
    scores: Scores,
    fits: F,
    apart: Option<&'t str>,
    weight: Option<&'t str>,
}

impl<A, F> Debug for Owners<'_, '_, A, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut owners = f.debug_struct("Owners");
        owners.field("apart", &self.apart).field("weight", &self.weight).finish_non_exhaustive()
    }
}

impl<'a, 't, A: Address, F: FnMut(&Member<A>) -> bool> Owners<'a, 't, A, F> {
    /// Leaves out the members that do not fit. The others keep their order. `fits` sees only as many members as it
    /// takes to find the owners.
    pub fn among(
        self,
        mut fits: impl FnMut(&Member<A>) -> bool,
    ) -> Owners<'a, 't, A, impl FnMut(&Member<A>) -> bool> {
        let Self { node, scores, fits: mut before, apart, weight } = self;
        let fits = move |member: &Member<A>| before(member) && fits(member);
        Owners { node, scores, fits, apart, weight }
    }

    /// Spreads the owners over the values of a tag: the first member of each value comes before the second of any. So
    /// two owners share a value only if there are more owners than values. The members without the tag count as one
    /// value.
    pub fn apart(self, tag: &'t str) -> Self {
        Self { apart: Some(tag), ..self }
    }

    /// Makes each member the first owner of a share of all keys that is proportional to the number in one of its tags,
    /// such as `4` or `0.5`. A member with the weight 0 owns nothing. One whose tag is missing, negative or no
    /// number has the weight 1. A new weight moves keys only to its member, or only away from it.
    ///
    /// The smallest −log2(score / 2^64) / weight comes first (Schindelhauer and Schomaker, SPAA 2005), so equal
    /// weights leave the order as it is. The logarithm has 32 binary places.
    pub fn weighted(self, tag: &'t str) -> Self {
        Self { weight: Some(tag), ..self }
    }

    /// Returns the first `count` owners. There are fewer if fewer members fit.
    #[must_use]
    pub fn take(mut self, count: usize) -> Vec<&'a Member<A>> {
        let ranked = Ranking::of(self.node.candidates(), self.scores, self.weight);
        let fitting = ranked.filter(|member| (self.fits)(member));
        match self.apart {
            Some(tag) => spread(fitting, tag, count),
            None => fitting.take(count).collect(),
        }
    }
}

/// Takes `count` members in rounds, each of which has the next member of each value of a tag.
fn spread<'a, A>(
    mut members: impl Iterator<Item = &'a Member<A>>,
    tag: &str,
    count: usize,
) -> Vec<&'a Member<A>> {
    let mut rounds = BTreeMap::<_, usize>::new();
    let mut taken = Vec::new();
    while rounds.len() < count
        && let Some(member) = members.next()
    {
        let round = rounds.entry(member.tag(tag)).or_default();
        *round += 1;
        if *round <= count {
            taken.push((*round, member));
        }
    }
    taken.sort_by_key(|(round, _)| *round);
    taken.into_iter().take(count).map(|(_, member)| member).collect()
}

#[cfg(test)]
mod tests;
