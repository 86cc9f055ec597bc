//! The live members that have a protocol attached.

use crate::replica::{Set, Trie};

/// The members that run a protocol. The discriminant is the bit that a claim sets if its member does *not* run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    All = 0,
    Keys = 0x80,
    Topics = 0x40,
}

impl Group {
    /// The groups that a member can be outside of.
    pub(crate) const OPTIONAL: [Self; 2] = [Self::Keys, Self::Topics];

    /// Returns the members that replicate a set of records.
    pub(crate) fn of(set: Set) -> Self {
        match set {
            Set::Members => Self::All,
            Set::Keys => Self::Keys,
        }
    }
}

/// The slots of the live peers in each optional group, ordered by short id. A group is indexed only if this node is in
/// it and some member is not.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    keys: Option<Trie>,
    topics: Option<Trie>,
}

impl Groups {
    pub(super) fn get(&self, group: Group) -> Option<&Trie> {
        match group {
            Group::All => None,
            Group::Keys => self.keys.as_ref(),
            Group::Topics => self.topics.as_ref(),
        }
    }

    /// Returns the index of an optional group.
    pub(super) fn get_mut(&mut self, group: Group) -> &mut Option<Trie> {
        debug_assert!(group != Group::All, "only optional groups have an index");
        if group == Group::Keys { &mut self.keys } else { &mut self.topics }
    }
}
