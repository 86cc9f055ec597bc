//! Chooses the member from which a node requests missing messages.
//!
//! A repair enters a zone once. Only the zone's [gateway] asks members of other zones, and all other nodes ask within
//! their zone. Their requests also tell the gateway what to import.
//!
//! Messages expire soon, so a node detects a failing gateway by its own lack of progress. The second gateway candidate
//! bypasses the gateway after two stalled [rounds](crate::journal::Journal::stalled_rounds), and the third after four.
//! The other nodes then take turns. A node also asks outside its zone if its neighbours have evicted a message.

use super::{Broadcast, find_origin};
use crate::journal::message::{Asks, Have, OriginName};
use crate::journal::want::Want;
use crate::member::zone::label::Zone;
use crate::member::{Group, Table};
use crate::membership::context::Context;
use crate::membership::gateway;
use crate::{Address, NodeId};

/// A stalled node that is not a candidate bypasses the gateway in one of this many rounds, so that every node has a
/// turn before its messages expire.
const BYPASS_ROUNDS: u64 = 8;

impl Broadcast {
    /// Chooses the target of the next request. Every second request goes to the origin, which is sure to have its
    /// messages, or to a gateway candidate that imports them.
    pub(super) fn choose_source<A: Address>(
        &self,
        cx: &Context<'_, A>,
        name: OriginName,
        want: Want<NodeId>,
    ) -> Option<NodeId> {
        let table = cx.table;
        let origin = find_origin(table, name).filter(|origin| origin.record_status().is_live());
        let origin = origin.map(|origin| origin.id);
        let salt = name.generation_tag ^ table.local_tag();
        if self.may_leave_zone(cx, &want) {
            let peers = table.peers(Group::Topics).map(|slot| slot.member.id);
            return want.choose(origin, salt, peers, table.peer_count(Group::Topics));
        }
        let own = table.local().member.id;
        let is_near = |id: &NodeId| !table.is_remote(id);
        let candidates = gateway::candidates(table, Group::Topics);
        let importer = candidates[usize::from(want.turn / 2) % rank(&candidates, own)];
        let neighbors = || {
            let members = table.gateways(table.own_zone(), Group::Topics);
            members.map(|member| member.id).filter(|id| *id != own)
        };
        let preferred = origin.filter(is_near).unwrap_or(importer);
        want.among(is_near).choose(Some(preferred), salt, neighbors(), neighbors().count())
    }

    /// Returns whether this node may request an origin's messages from a member that has announced them.
    pub(super) fn may_ask<A: Address>(
        &self,
        cx: &Context<'_, A>,
        name: OriginName,
        member: NodeId,
    ) -> bool {
        let want = self.journal.wants.get(&name).cloned().unwrap_or(Want::new(cx.now));
        !cx.table.is_remote(&member) || self.may_leave_zone(cx, &want)
    }

    fn may_leave_zone<A: Address>(&self, cx: &Context<'_, A>, want: &Want<NodeId>) -> bool {
        let table = cx.table;
        // This must not depend on `is_multi_zone`: after an outage, the other zones may still be marked as dead.
        if table.own_zone() == Zone::NONE {
            return true;
        }
        let candidates = gateway::candidates(table, Group::Topics);
        let rank = rank(&candidates, table.local().member.id);
        let rounds = self.journal.stalled_rounds(cx, want);
        let has_turn = rank < candidates.len()
            || (rounds + u64::from(table.local().short.0)).is_multiple_of(BYPASS_ROUNDS);
        rank == 0
            || (rounds >= 2 * rank as u64 && has_turn)
            || usize::from(want.evictions) >= rank
            || want.is_age_unconfirmed()
    }

    /// Treats a neighbour's request as a have, if this node imports messages for that neighbour. Requests only move
    /// towards the gateway, so a false number cannot loop.
    pub(super) fn import<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        asks: Asks<'_>,
        from: NodeId,
    ) {
        let table = cx.table;
        let Some(last) = asks.iter().last() else { return };
        let origin = self.publisher_of(table, last.origin);
        if table.is_remote(&from) || !origin.is_some_and(|origin| table.is_remote(&origin)) {
            return;
        }
        let candidates = gateway::candidates(table, Group::Topics);
        if rank(&candidates, table.local().member.id) < rank(&candidates, from) {
            let high = last.first.saturating_add(last.count.into()).saturating_sub(1);
            let source = self.journal.wants.get(&last.origin).and_then(|want| want.source);
            self.on_have(cx, Have { origin: last.origin, high, count: 1, age: 0 }, from);
            if let Some(want) = self.journal.wants.get_mut(&last.origin) {
                // The neighbour lacks these messages, so it must not become their source.
                want.source = source;
            }
        }
    }
}

/// Returns whether a member shares this node's zone, which is one of several.
pub(super) fn is_neighbor<A: Address>(table: &Table<A>, member: &NodeId) -> bool {
    table.own_zone() != Zone::NONE && table.zones.is_multi_zone() && !table.is_remote(member)
}

/// Returns the number of candidates that precede a member.
fn rank(candidates: &[NodeId], member: NodeId) -> usize {
    candidates.iter().take_while(|candidate| **candidate != member).count()
}
