//! The member list as the application sees it: the records, and the deaths that an isolated node presumes.
//!
//! A node that hears nobody may only be cut off. If it wrote its conclusions into the records, they would spread when
//! it returns, its barriers would pass without a peer, and it would reap the members that it needs to find the cluster
//! again. So a [`Presumption`] changes only events and [`Member::status`](crate::Member::status), and the protocol
//! still treats the member as live. It ends when the member answers, or when its record catches up.

use super::Membership;
use super::protocol::{Notice, Protocols};
use crate::member::{Change, Presumption};
use crate::util::log::debug;
use crate::{Address, Changes, ConnectionOutcome, Event, MemberEvent, NodeId, Status};

impl<A: Address> Membership<A> {
    /// Reports a live member as failed.
    pub(super) fn presume_dead(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        connection: ConnectionOutcome,
    ) {
        let before = self.state.table.get(&id).map(|slot| slot.member.status());
        if before.is_some_and(Status::is_live) {
            self.state.table.presume(self.state.now, &id, Some(Presumption::Dead));
            self.detector.on_presumed(&mut self.state.cx(), id, connection);
            debug!(self.state, "presuming that {id:.8} is dead");
            self.report(protocols, id, before, None);
            self.cx().fail_requests_to(id);
            protocols.notify(self, Notice::PresumedDead { id });
        }
    }

    /// Hides a member whose record is live.
    pub(super) fn forget_locally(&mut self, protocols: &mut Protocols<'_, A>, id: NodeId) {
        self.presume_dead(protocols, id, ConnectionOutcome::Unanswered);
        self.state.table.presume(self.state.now, &id, Some(Presumption::Forgotten));
        self.emit(Event::Member(MemberEvent::Forgotten { id }));
    }

    /// Ends the presumption of death for a member that has responded.
    pub(super) fn relist(&mut self, protocols: &mut Protocols<'_, A>, id: NodeId) {
        if self.state.table.is_presumed(&id) {
            self.state.table.presume(self.state.now, &id, None);
            self.detector.on_found(&mut self.state.cx(), &id);
            self.report(protocols, id, Some(Status::Dead), None);
        }
    }

    /// Reports a record change to the application. Returns `false` if a presumption hides it.
    pub(super) fn show_change(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        change: Change,
    ) -> bool {
        let Some(presumption) =
            self.state.table.get(&id).and_then(|slot| slot.member.presumption())
        else {
            self.report(protocols, id, change.before, change.visible);
            return true;
        };
        let has_rejoined = change.after.is_live() && !change.before.is_some_and(Status::is_live);
        let is_confirmed = !change.after.is_live() && presumption == Presumption::Dead;
        if !has_rejoined && !is_confirmed {
            if change.after.is_healthy() {
                // The claim is new to this node, but may be older than the member's crash.
                self.cx().ping_once(id, None);
            }
            return false;
        }
        self.state.table.presume(self.state.now, &id, None);
        self.report(protocols, id, Some(Status::Dead), None);
        true
    }

    /// Announces a change, and emits its events: first for the claim, then for the status.
    fn report(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
        before: Option<Status>,
        visible: Option<Changes>,
    ) {
        let Some(slot) = self.state.table.get(&id) else { return };
        let member = slot.member.clone();
        let after = member.status();
        if before != Some(after) {
            debug!(self.state, "member {id:.8} at {:?} has status {after}", member.address());
        }
        let was_live = before.is_some_and(Status::is_live);
        if !(was_live && after.is_live()) || visible.is_some_and(|changes| changes.restarted) {
            protocols.notify(self, Notice::LivenessChanged { id });
        }
        if after.is_live() && !was_live {
            self.emit(Event::Member(MemberEvent::Up { member: member.clone() }));
        } else if after.is_live()
            && let Some(changes) = visible
        {
            self.emit(Event::Member(MemberEvent::Updated { member: member.clone(), changes }));
        }
        let event = match after {
            Status::Dead if was_live => match self.detector.why(&self.state.table, &id) {
                Some(why) => MemberEvent::Failed { member, why },
                None => return,
            },
            Status::Left if was_live || before == Some(Status::Dead) => {
                MemberEvent::Left { member }
            }
            Status::Suspect if before != Some(Status::Suspect) => MemberEvent::Suspected { member },
            Status::Up | Status::Leaving if before == Some(Status::Suspect) => {
                MemberEvent::Refuted { member }
            }
            _ => return,
        };
        self.emit(Event::Member(event));
    }
}
