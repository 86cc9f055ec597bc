//! Copies for unverified members: those that have never answered a ping of this node.
//!
//! Such an address gets [few datagrams](crate::node::unverified), and a receipt proves nothing: anybody can guess one.
//! So a burst begins with a ping, and most of it is parked until the ack comes.

use alloc::collections::VecDeque;

use hashbrown::HashMap;

use crate::context::Context;
use crate::hash::Key;
use crate::{Address, NodeId, queue};

/// Number of parked copies. What finds no room comes by requests.
const MAX_PARKED: usize = 1 << 12;

/// Number of copies on their way to one unverified member, and of fragments: a pause follows more.
const MAX_COPIES: u8 = 5;
const MAX_FRAGMENTS: u8 = 2;

/// The copies on their way to unverified members, and those that wait for them, each as a `T`.
#[derive(Clone, Debug)]
pub(super) struct Parking<T> {
    on_their_way: HashMap<NodeId, u8, Key>,
    parked: VecDeque<T>,
}

impl<T> Parking<T> {
    pub(super) fn new(secret: Key) -> Self {
        Self { on_their_way: HashMap::with_hasher(secret), parked: VecDeque::new() }
    }

    /// Returns whether a copy may leave for a member, and counts it if so. A single small message is worth no ping.
    pub(super) fn admit<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        is_fragment: bool,
    ) -> bool {
        if cx.table.is_verified(&to) {
            return true;
        }
        let (before_ping, most) = if is_fragment { (0, MAX_FRAGMENTS) } else { (1, MAX_COPIES) };
        let count = self.on_their_way.get(&to).copied().unwrap_or(0);
        if count == before_ping {
            cx.greet(to, None);
        }
        if count < most {
            self.on_their_way.insert(to, count + 1);
        }
        count < most
    }

    /// Notes that a copy is no longer on its way.
    pub(super) fn on_end(&mut self, to: &NodeId) {
        if let Some(count) = self.on_their_way.get_mut(to) {
            *count -= 1;
            if *count == 0 {
                self.on_their_way.remove(to);
            }
        }
    }

    /// Pings a member again that acknowledges copies and is still unverified: the first ping may be lost.
    pub(super) fn on_heard<A: Address>(&self, cx: &mut Context<'_, A>, from: NodeId) {
        if !self.parked.is_empty() && !cx.table.is_verified(&from) {
            cx.greet(from, None);
        }
    }

    /// Parks a copy. Returns whether there was room.
    pub(super) fn park(&mut self, copy: T) -> bool {
        let has_room = self.parked.len() < MAX_PARKED;
        if has_room {
            self.parked.push_back(copy);
        }
        has_room
    }

    pub(super) fn parked(&self) -> usize {
        self.parked.len()
    }

    /// Takes the copy that has been parked for longest.
    pub(super) fn unpark(&mut self) -> Option<T> {
        queue::pop(&mut self.parked)
    }
}
