//! Assignment of keys to members by rendezvous hashing.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt::{self, Debug};

use super::Node;
use crate::member::ranking::{Ranking, Scores};
use crate::{Address, Member, Status};

/// **Sharding**: assigning work to members by rendezvous hashing.
impl<A: Address> Node<A> {
    /// Returns the member responsible for `key`, chosen by rendezvous hashing.
    ///
    /// The key is any name for a piece of work, and is unrelated to the key-value store. All nodes with the same member
    /// list choose the same owner, on every target and without communicating. When a member joins or departs, only the
    /// keys that it gains or loses change owner.
    ///
    /// The candidates are the members that are up or suspect, so a suspect keeps its keys until it is marked as dead.
    /// This node is a candidate until it starts to leave or stops. Returns `None` only if there is no candidate.
    ///
    /// Nodes can disagree while an update spreads, and for the duration of a partition. A key may then have two owners,
    /// or a dead one. Use a [lease](crate::lease) for work that must never run twice at the same time.
    ///
    /// Shares are only roughly equal, because the hash spreads keys at random. For exactly equal shares, let the holder
    /// of a lease write the owner of each partition to a shared key. Members read that key with a delay, so it is also
    /// only a hint.
    ///
    /// # Algorithm
    ///
    /// The member with the highest score wins, and ties go to the smallest id. A member's score is the SipHash-1-3 of
    /// its 16-byte id. The two words of the SipHash key are the SipHash-1-3 of `key` under (0, 0) and under (0, 1).
    ///
    /// # Examples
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

    /// Returns a builder that selects the owners of `key` with filters, weights or placement constraints.
    ///
    /// Without any of these, it ranks the members starting with the [owner](Self::owner_of), as for placing replicas.
    ///
    /// # Examples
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

    /// Iterates over the members that can own keys.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = &Member<A>> {
        let own = self.local().id;
        let stopped = self.membership.state.is_stopped;
        self.members().filter(move |member| match member.status() {
            _ if stopped && member.id == own => false,
            Status::Up | Status::Suspect => true,
            Status::Leaving | Status::Dead | Status::Left => false,
        })
    }
}

/// A builder that selects the owners of a key. Create it with [`Node::owners`] and finish it with [`take`](Self::take).
///
/// All nodes that know the same members with the same tags get the same result, on every target.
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
    /// Keeps only the members for which `fits` returns `true`, without changing their order.
    ///
    /// The predicate is called lazily, on only as many members as are needed to find the owners.
    #[doc(alias = "filter")]
    pub fn among(
        self,
        mut fits: impl FnMut(&Member<A>) -> bool,
    ) -> Owners<'a, 't, A, impl FnMut(&Member<A>) -> bool> {
        let Self { node, scores, fits: mut before, apart, weight } = self;
        let fits = move |member: &Member<A>| before(member) && fits(member);
        Owners { node, scores, fits, apart, weight }
    }

    /// Spreads the owners across the values of `tag`, for example across zones.
    ///
    /// The best member for each value ranks before the second-best member for any value. Two owners therefore share a
    /// value only if there are more owners than values. Members without the tag are treated as sharing one value.
    #[doc(alias = "spread")]
    pub fn apart(self, tag: &'t str) -> Self {
        Self { apart: Some(tag), ..self }
    }

    /// Weights members by the number in `tag`, such as `4` or `0.5`.
    ///
    /// Each member is the first owner of a share of keys proportional to its weight. A member with weight 0 owns
    /// nothing. If the tag is missing, negative or not a number, the weight is 1. Changing a member's weight moves keys
    /// only to that member, or only away from it.
    ///
    /// The member with the smallest −log2(score / 2^64) / weight ranks first (Schindelhauer and Schomaker, SPAA 2005),
    /// so equal weights do not change the order. The logarithm is computed with 32 fractional bits.
    pub fn weighted(self, tag: &'t str) -> Self {
        Self { weight: Some(tag), ..self }
    }

    /// Returns the first `count` owners, or fewer if not enough members match.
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

/// Selects `count` members in rounds. Each round takes the next member for each value of `tag`.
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
