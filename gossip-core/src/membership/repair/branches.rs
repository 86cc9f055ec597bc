//! The unfinished part of a *sweep*: a descent of a peer's trie that checks off each subtree once, so that it ends
//! however fast the records change.
//!
//! The node asks the peer to *describe* some subtrees. The request is an ordinary anti-entropy message with inverted
//! digests, so that the peer finds a difference in each of them. The peer describes a large subtree by the digests of
//! its 16 children, and a small one by a *list* of short ids and sync versions.

use alloc::vec::Vec;

use crate::NodeId;
use crate::membership::context::Context;
use crate::replica::{Prefix, Set};
use crate::transport::draft::{Content, RepairDraft};

/// Maximum number of describe requests in flight. Each has up to 16 replies.
const WINDOW: usize = 4;

/// Number of pending branches at which a sweep ignores further replies. It descends depth-first, so only a malicious
/// peer can reach this limit.
const MAX_BRANCHES: usize = 1_024;

/// The bit mask of all 16 children of a prefix.
pub(crate) const ALL_CHILDREN: u16 = u16::MAX;

/// A trie node with children that the peer has yet to describe.
#[derive(Clone, Copy, Debug)]
struct Branch {
    parent: Prefix,
    /// One bit per pending child.
    digits: u16,
    is_requested: bool,
}

/// The stack of a depth-first descent.
#[derive(Clone, Debug)]
pub(crate) struct Branches(Vec<Branch>);

impl Branches {
    /// Begins with the whole trie.
    pub(crate) fn new() -> Self {
        let mut branches = Self(Vec::new());
        branches.descend(Prefix::ROOT, ALL_CHILDREN);
        branches
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds some children of a prefix.
    pub(crate) fn descend(&mut self, parent: Prefix, digits: u16) {
        if digits != 0 {
            self.0.push(Branch { parent, digits, is_requested: false });
        }
    }

    /// Sends describe requests for the deepest branches, as far as the window allows.
    pub(crate) fn request<A>(
        &mut self,
        cx: &mut Context<'_, A>,
        set: Set,
        with: NodeId,
        is_padded: bool,
    ) {
        let room = WINDOW - self.0.iter().filter(|branch| branch.is_requested).count();
        for branch in self.0.iter_mut().rev().filter(|branch| !branch.is_requested).take(room) {
            branch.is_requested = true;
            let Branch { parent, digits, .. } = *branch;
            let content = Content::Describe { parent, digits, is_padded };
            cx.send(with, RepairDraft { set, content });
        }
    }

    /// Treats all requests as lost.
    pub(crate) fn on_timeout(&mut self) {
        for branch in &mut self.0 {
            branch.is_requested = false;
        }
    }

    /// Treats the request for a prefix as lost. Returns `false` if the prefix is not pending.
    pub(crate) fn postpone(&mut self, prefix: Prefix) -> bool {
        let Some((branch, _)) = self.find(prefix) else { return false };
        branch.is_requested = false;
        true
    }

    /// Checks off a prefix that the peer has described. Returns `false` if the description must be ignored.
    pub(crate) fn check_off(&mut self, prefix: Prefix) -> bool {
        if self.0.len() >= MAX_BRANCHES {
            return false;
        }
        let Some((branch, bit)) = self.find(prefix) else { return false };
        branch.digits &= !bit;
        self.0.retain(|branch| branch.digits != 0);
        true
    }

    /// Returns the branch in which a prefix is pending, and the prefix's bit in it.
    fn find(&mut self, prefix: Prefix) -> Option<(&mut Branch, u16)> {
        let (parent, digit) = prefix.split()?;
        let branch = self.0.iter_mut().rev().find(|branch| branch.parent == parent)?;
        let bit = 1 << digit;
        (branch.digits & bit != 0).then_some((branch, bit))
    }
}
