//! A member's record: an element of a join-semilattice.
//!
//! A record is the product of two registers. Only the member itself writes its [`Claim`], and any other node may write
//! the [`Accusation`]. Both registers only grow, so the result does not depend on the order or duplication of messages.
//! Two tables that have seen the same messages are therefore equal and can be compared by hash, which is not true of
//! the single state in SWIM and memberlist.
//!
//! An accusation names the incarnation that it applies to. Otherwise it would also count against the claim that refutes
//! it.

use alloc::boxed::Box;
use core::cmp::Ordering;
use core::fmt::{self, Display};

use serde::Serialize;
use smallvec::SmallVec;

use super::accusation::{Accusation, Level};
use super::{Changes, Group, tags};
use crate::{Epoch, Incarnation, NodeId};

/// Stored metadata. The usual short metadata needs no heap.
pub(crate) type Meta = SmallVec<u8, 16>;

/// The lowest and highest minor wire version that this build understands.
///
/// In a claim, the top two bits of the first byte flag the [`Group`]s that the member is not in. Both bytes are
/// hashed and signed.
pub(crate) const VERSIONS: [u8; 2] = [0, 5];

/// The minor wire version of release 0.1.4, which this build expects of every member.
const REQUIRED_VERSION: u8 = 4;

/// The first minor wire version in which a signature can cover a topic's check.
const SIGNED_CHECK_VERSION: u8 = 5;

/// The first minor wire version whose key histories have expiries.
const EXPIRY_VERSION: u8 = 5;

/// The lifecycle stage that a node claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Phase {
    Up,
    Leaving,
    Left,
}

/// A node's statement about itself (SWIM's alive message). `M` is [`Meta`] in the table and a borrowed slice on the
/// wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(bound(serialize = "A: Serialize, M: AsRef<[u8]>"))]
pub(crate) struct Claim<A, M> {
    pub(crate) incarnation: Incarnation,
    pub(crate) phase: Phase,
    pub(crate) versions: [u8; 2],
    pub(crate) address: A,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) meta: M,
}

impl<A: Ord, M: AsRef<[u8]>> Claim<A, M> {
    /// Returns the order of two claims; the greater one wins. The incarnation and phase decide
    /// first. The content breaks ties, in the same way on every node.
    pub(crate) fn order<N: AsRef<[u8]>>(&self, other: &Claim<A, N>) -> Ordering {
        (self.incarnation, self.phase)
            .cmp(&(other.incarnation, other.phase))
            .then_with(|| self.versions.cmp(&other.versions))
            .then_with(|| self.address.cmp(&other.address))
            .then_with(|| self.meta.as_ref().cmp(other.meta.as_ref()))
    }
}

impl<A: Ord> Claim<A, Meta> {
    /// Returns the application-visible changes from this claim to another, if any. A retracted leave gives `Some` with
    /// no flag set.
    fn changes<N: AsRef<[u8]>>(&self, to: &Claim<A, N>) -> Option<Changes> {
        let changes = Changes {
            restarted: self.incarnation.generation() != to.incarnation.generation(),
            address: self.address != to.address,
            meta: self.meta.as_slice() != to.meta.as_ref(),
            leaving: self.phase != to.phase && to.phase == Phase::Leaving,
        };
        (changes != Changes::default() || self.phase != to.phase).then_some(changes)
    }
}

impl<A, M> Claim<A, M> {
    /// Returns the fields that the member signs with its metadata.
    pub(crate) fn signed(&self) -> (Incarnation, Phase, [u8; 2], &A) {
        (self.incarnation, self.phase, self.versions, &self.address)
    }

    /// Returns whether the member has the protocol of a group attached.
    pub(crate) fn is_in(&self, group: Group) -> bool {
        self.versions[0] & group as u8 == 0
    }
}

impl<A: Clone> Claim<A, Meta> {
    /// Returns this claim without its metadata. It is not greater than this claim.
    pub(crate) fn bare(&self) -> Claim<A, &'static [u8]> {
        let Self { incarnation, phase, versions, ref address, .. } = *self;
        Claim { incarnation, phase, versions, address: address.clone(), meta: &[] }
    }

    /// Copies `other` into this claim and reuses the memory of the metadata.
    pub(crate) fn assign<N: AsRef<[u8]>>(&mut self, other: &Claim<A, N>) {
        self.incarnation = other.incarnation;
        self.phase = other.phase;
        self.versions = other.versions;
        self.address = other.address.clone();
        self.meta.clear();
        self.meta.extend_from_slice_copy(other.meta.as_ref());
    }
}

/// The status of a member, as seen by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Status {
    /// The member is running and is not suspected.
    Up,
    /// The member has started a graceful leave and still responds.
    Leaving,
    /// A node could not reach the member, which still has time to refute the suspicion.
    Suspect,
    /// A node marked the member as dead, or this node [presumes it dead](crate::Node::is_isolated).
    Dead,
    /// The member left gracefully.
    Left,
}

/// Formats the status as `up`, `leaving`, `suspect`, `dead` or `left`.
impl Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Up => "up",
            Self::Leaving => "leaving",
            Self::Suspect => "suspect",
            Self::Dead => "dead",
            Self::Left => "left",
        })
    }
}

impl Status {
    /// Returns `true` if the member is up, leaving or suspect.
    #[must_use]
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Up | Self::Leaving | Self::Suspect)
    }

    /// Returns whether the member is up or leaving.
    pub(crate) const fn is_healthy(self) -> bool {
        matches!(self, Self::Up | Self::Leaving)
    }
}

/// The changes that a merge made to a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Merged {
    /// Set if the claim grew.
    pub(crate) claim_changed: bool,
    /// The application-visible changes to the claim. A new incarnation number alone is not visible.
    pub(crate) visible: Option<Changes>,
    /// Set if the accusation grew.
    pub(crate) accusation_changed: bool,
}

/// An entry in the member list: this node's view of one node in the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Member<A> {
    pub(crate) id: NodeId,
    pub(crate) claim: Claim<A, Meta>,
    /// Boxed because it is rare.
    absence: Option<Box<Absence>>,
}

/// The reasons to consider a member absent. At least one field is set.
#[derive(Clone, Default, PartialEq, Eq)]
struct Absence {
    accusation: Option<Accusation>,
    /// This is not part of the record, and never spreads.
    presumption: Option<Presumption>,
}

/// How the application sees a member that this node lost while isolated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presumption {
    Dead,
    Forgotten,
}

impl<A> Member<A> {
    pub(crate) fn new(id: NodeId, claim: Claim<A, Meta>) -> Self {
        Self { id, claim, absence: None }
    }

    pub(crate) fn accusation(&self) -> Option<&Accusation> {
        self.absence.as_ref()?.accusation.as_ref()
    }

    /// Returns the accusation if it applies to the current incarnation.
    pub(crate) fn current_accusation(&self) -> Option<&Accusation> {
        self.accusation().filter(|accusation| accusation.incarnation == self.claim.incarnation)
    }

    pub(crate) fn presumption(&self) -> Option<Presumption> {
        self.absence.as_ref()?.presumption
    }

    pub(super) fn presume(&mut self, presumption: Option<Presumption>) {
        self.absence.get_or_insert_default().presumption = presumption;
        self.drop_stale_accusation();
    }

    /// Returns the member's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the member's advertised address, in canonical form.
    #[must_use]
    pub fn address(&self) -> &A {
        &self.claim.address
    }

    /// Returns the member's metadata: application-defined bytes, or encoded [`tags`](Self::tags).
    ///
    /// Metadata is at most [`MAX_META`](crate::MAX_META) bytes long.
    #[must_use]
    pub fn meta(&self) -> &[u8] {
        &self.claim.meta
    }

    /// Returns the value of a tag, or `None` if the tag is not set or the metadata does not hold [`Tags`](crate::Tags).
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<&str> {
        tags::get(self.meta(), key)
    }

    /// Returns the member's name, which is the value of its `name` tag.
    ///
    /// Names are not guaranteed to be unique.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.tag("name")
    }

    /// Returns an iterator over the member's tags, sorted by key.
    ///
    /// The iterator is empty if the metadata does not hold [`Tags`](crate::Tags).
    pub fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        tags::pairs(self.meta())
    }

    /// Returns `true` if the member runs the [key-value store](crate::NodeBuilder::keys).
    ///
    /// A member without it neither stores nor owns keys.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        self.claim.is_in(Group::Keys)
    }

    /// Returns `true` if the member supports [topics](crate::NodeBuilder::topics).
    ///
    /// A member without topics receives no broadcasts and counts as declining every query.
    #[must_use]
    pub fn has_topics(&self) -> bool {
        self.claim.is_in(Group::Topics)
    }

    /// Returns `true` if the member runs a release older than 0.1.4, which this one does not support.
    ///
    /// Such a member is listed like any other, but messages, keys and leases may fail or be duplicated between the two.
    /// Upgrade all members to 0.1.4 before any runs a later release.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        self.claim.versions[1] < REQUIRED_VERSION
    }

    /// Returns whether the member can verify a signature that covers a topic's check.
    pub(crate) fn verifies_topic_checks(&self) -> bool {
        self.claim.versions[1] >= SIGNED_CHECK_VERSION
    }

    /// Returns whether the member tells expiries from removals in a key history.
    pub(crate) fn keeps_expiries(&self) -> bool {
        self.claim.versions[1] >= EXPIRY_VERSION
    }

    pub(crate) fn is_live_in(&self, group: Group) -> bool {
        self.record_status().is_live() && self.claim.is_in(group)
    }

    /// Returns the epoch of the member's current generation (its current run).
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.claim.incarnation.epoch
    }

    /// Returns the member's current incarnation.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.claim.incarnation
    }

    /// Returns the member's status.
    #[must_use]
    pub fn status(&self) -> Status {
        if self.is_presumed_dead() { Status::Dead } else { self.record_status() }
    }

    /// Returns `true` if the member is dead only in the view of this node, which lost it while
    /// [isolated](crate::Node::is_isolated). Other members may still reach it.
    #[must_use]
    pub fn is_presumed_dead(&self) -> bool {
        self.presumption().is_some() && self.record_status().is_live()
    }

    /// Returns the status in the replicated record, which is the one that the protocol uses.
    pub(crate) fn record_status(&self) -> Status {
        let claim = &self.claim;
        let dead_in_this_generation = self.accusation().is_some_and(|a| {
            a.level >= Level::Dead && a.incarnation.generation() == claim.incarnation.generation()
        });
        let accused = self.current_accusation().map(|accusation| accusation.level);
        match (claim.phase, accused) {
            (Phase::Left, _) => Status::Left,
            (Phase::Leaving, _) if dead_in_this_generation => Status::Left,
            (_, Some(Level::Dead | Level::Forgotten)) => Status::Dead,
            (_, Some(Level::Suspect)) => Status::Suspect,
            (Phase::Leaving, None) => Status::Leaving,
            (Phase::Up, None) => Status::Up,
        }
    }

    /// Returns whether the application of some node has forgotten this member since it departed.
    pub(crate) fn is_forgotten(&self) -> bool {
        self.current_accusation().is_some_and(|accusation| accusation.level == Level::Forgotten)
    }

    /// Returns how many nodes have reported the member's current incarnation as suspect or dead, up to four.
    #[must_use]
    pub fn accusers(&self) -> usize {
        self.current_accusation().map_or(0, |accusation| accusation.accusers.as_slice().len())
    }

    /// Removes an accusation of an earlier incarnation, and frees its memory if nothing else needs it.
    pub(super) fn drop_stale_accusation(&mut self) {
        let Some(absence) = &mut self.absence else { return };
        absence.accusation.take_if(|it| it.incarnation < self.claim.incarnation);
        if **absence == Absence::default() {
            self.absence = None;
        }
    }
}

impl<A: Ord + Clone> Member<A> {
    /// Merges another record of this member: the result is the least upper bound of the two.
    pub(crate) fn merge<N: AsRef<[u8]>>(
        &mut self,
        claim: &Claim<A, N>,
        accusation: Option<&Accusation>,
    ) -> Merged {
        let mut merged = Merged::default();
        let known = &self.claim;
        if known.order(claim) == Ordering::Less {
            merged.claim_changed = true;
            merged.visible = known.changes(claim);
            self.claim.assign(claim);
            self.drop_stale_accusation();
        }
        merged.accusation_changed = accusation.is_some_and(|accusation| self.accuse(accusation));
        merged
    }

    /// Returns the accusation if further accusers make no difference, because it is a verdict or its list is full.
    pub(super) fn saturated_accusation(&self) -> Option<(Incarnation, Level)> {
        let Accusation { incarnation, level, accusers } = self.accusation()?;
        let saturated = *level >= Level::Dead || accusers.is_full();
        saturated.then_some((*incarnation, *level))
    }

    /// Merges an accusation. Returns whether the record changed.
    pub(crate) fn accuse(&mut self, accusation: &Accusation) -> bool {
        if accusation.incarnation < self.claim.incarnation {
            return false;
        }
        match &mut self.absence.get_or_insert_default().accusation {
            Some(known) => known.merge(accusation),
            none => {
                *none = Some(accusation.clone());
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::Accusers;
    use super::*;
    use crate::id::ShortId;

    fn incarnation() -> impl Strategy<Value = Incarnation> {
        (0..3u64, 0..2u32, 0..3u32).prop_map(|(epoch, nonce, number)| Incarnation {
            epoch: Epoch::new(epoch).unwrap(),
            nonce,
            number,
        })
    }

    fn claim() -> impl Strategy<Value = Claim<u8, Meta>> {
        let phase = prop_oneof![Just(Phase::Up), Just(Phase::Leaving), Just(Phase::Left)];
        (incarnation(), phase, 0..3u8, prop::collection::vec(0..2u8, 0..2)).prop_map(
            |(incarnation, phase, address, meta)| Claim {
                incarnation,
                phase,
                versions: VERSIONS,
                address,
                meta: meta.into(),
            },
        )
    }

    fn accusation() -> impl Strategy<Value = Accusation> {
        let level = prop_oneof![Just(Level::Suspect), Just(Level::Dead), Just(Level::Forgotten)];
        (incarnation(), level, prop::collection::vec(0..9u32, 1..6)).prop_map(
            |(incarnation, level, ids)| {
                let mut accusers = Accusers::default();
                for id in ids {
                    accusers.insert(ShortId(id));
                }
                Accusation { incarnation, level, accusers }
            },
        )
    }

    /// Generates records in normal form: all that can exist.
    fn member() -> impl Strategy<Value = Member<u8>> {
        (claim(), prop::option::of(accusation())).prop_map(|(claim, accusation)| {
            let mut member = Member::new(NodeId::from_u128(0), claim);
            if let Some(accusation) = &accusation {
                member.accuse(accusation);
            }
            member
        })
    }

    fn merged(mut a: Member<u8>, b: &Member<u8>) -> Member<u8> {
        a.merge(&b.claim, b.accusation());
        a
    }

    proptest! {
        #[test]
        fn merge_forms_a_semilattice(a in member(), b in member(), c in member()) {
            prop_assert_eq!(merged(a.clone(), &a), a.clone(), "idempotent");
            prop_assert_eq!(merged(a.clone(), &b), merged(b.clone(), &a), "commutative");
            prop_assert_eq!(
                merged(merged(a.clone(), &b), &c),
                merged(a.clone(), &merged(b.clone(), &c)),
                "associative"
            );
            let ab = merged(a.clone(), &b);
            prop_assert_eq!(merged(ab.clone(), &a), ab.clone(), "inflationary");
            let mut again = ab;
            let unchanged = again.merge(&a.claim, a.accusation());
            prop_assert_eq!(unchanged, Merged::default());
        }

        #[test]
        fn merge_reports_exactly_the_changes(a in member(), b in member()) {
            let mut after = a.clone();
            let merged = after.merge(&b.claim, b.accusation());
            prop_assert_eq!(merged.claim_changed, after.claim != a.claim);
            prop_assert_eq!(merged.claim_changed || merged.accusation_changed, after != a);
            let moved = merged.visible.is_some_and(|changes| changes.address);
            prop_assert_eq!(moved, after.address() != a.address());
            let visible = |m: &Member<u8>| (m.epoch(), m.claim.phase, *m.address(), m.claim.meta.clone());
            prop_assert!(merged.visible.is_some() || visible(&after) == visible(&a));
        }

        #[test]
        fn record_ignores_order_and_duplicates_of_messages(
            messages in prop::collection::vec(member(), 1..6),
            order in prop::collection::vec(0..6usize, 0..24),
        ) {
            let once = messages.iter().fold(messages[0].clone(), merged);
            let shuffled = order
                .iter()
                .map(|index| &messages[index % messages.len()])
                .chain(messages.iter().rev())
                .fold(messages.last().unwrap().clone(), merged);
            prop_assert_eq!(&once, &shuffled);
            prop_assert_eq!(once.status(), shuffled.status());
        }
    }

    fn up(number: u32) -> Member<u8> {
        let incarnation = Incarnation { number, ..Incarnation::default() };
        let claim = Claim {
            incarnation,
            phase: Phase::Up,
            versions: VERSIONS,
            address: 1,
            meta: Meta::new(),
        };
        Member::new(NodeId::from_u128(7), claim)
    }

    #[test]
    fn accusation_of_unknown_incarnation_has_no_effect() {
        let mut member = up(3);
        let future = Incarnation { epoch: Epoch::MAX, nonce: 0, number: u32::MAX };
        assert!(member.accuse(&Accusation::new(future, Level::Dead, ShortId(1))));
        assert_eq!(member.status(), Status::Up);
    }

    #[test]
    fn refutation_removes_accusation_and_dead_leaver_has_left() {
        let mut member = up(3);
        let accusation = Accusation::new(member.claim.incarnation, Level::Dead, ShortId(1));
        assert!(member.accuse(&accusation));
        assert_eq!((member.status(), member.accusers()), (Status::Dead, 1));

        let leaving = Claim { phase: Phase::Leaving, ..member.claim.clone() };
        let merged = member.clone().merge(&leaving, None);
        let visible = Some(Changes { leaving: true, ..Changes::default() });
        assert_eq!(merged, Merged { claim_changed: true, visible, accusation_changed: false });
        let mut left = member.clone();
        left.merge(&leaving, None);
        assert_eq!(left.status(), Status::Left);

        member.merge(&up(4).claim, None);
        assert_eq!((member.status(), member.accusation()), (Status::Up, None));
    }
}
