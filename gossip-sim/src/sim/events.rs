//! Passes the events of a node to the invariant checks, its leases, its application and the log.

use gossip_core::events::LocalEvent;
use gossip_core::{Event, Member, MemberEvent, NodeId, Status};

use super::{NodesWithId, Sim};
use crate::host::State;
use crate::invariants::keys::check_limits;

impl Sim {
    /// Passes on the events of a node. Returns whether its leases or its application may have acted, and so caused more
    /// output.
    pub(super) fn drain_events(&mut self, index: usize) -> bool {
        let mut has_acted = self.drain_lease_events(index);
        while let Some(event) = self.hosts[index].node.as_mut().and_then(|node| node.poll_event()) {
            self.on_event(index, &event);
            self.track_delivery(index, &event);
            has_acted |= self.dispatch(index, &event);
            self.drain_lease_events(index);
            self.log.record_event(self.now, index, event);
        }
        self.check_node(index);
        self.check_tenures(index);
        has_acted
    }

    /// Passes an event to a node's lease state machine, and to its application unless that consumes the event. Returns
    /// whether either may have acted.
    fn dispatch(&mut self, index: usize, event: &Event<u32>) -> bool {
        if self.pass_to_leases(index, event) {
            return true;
        }
        let has_app = self.with_app(index, |app, cx| app.on_event(cx, event)).is_some();
        has_app || self.hosts[index].leases.as_ref().is_some_and(|leases| leases.is_in_use())
    }

    /// Checks the invariants of a node after its outputs are drained.
    fn check_node(&mut self, index: usize) {
        let host = &self.hosts[index];
        let (Some(checks), Some(node)) = (&mut self.checks, &host.node) else { return };
        let result = checks.check_table(index, node, |subject| self.hosts[subject].local.id);
        let result = result.and_then(|()| check_limits(node));
        let live = node.live_peer_count();
        let limit = host.config.members.max as usize;
        let detected = node.stats().traffic.pauses;
        let pauses = host.pauses;
        if let Err(violation) = result {
            self.fail(index, &violation);
        }
        self.check(index, live < limit, || {
            format!("{live} live peers, but `members.max` is {limit}")
        });
        self.check(index, detected <= pauses, || {
            format!("detected {detected} local pauses, but only {pauses} occurred")
        });
    }

    /// Checks an event of a node, and updates its view.
    fn on_event(&mut self, index: usize, event: &Event<u32>) {
        if let Event::Member(event) = event {
            self.note_event(index, event);
        }
        match event {
            Event::Member(MemberEvent::Up { member })
            | Event::Member(MemberEvent::Updated { member, .. })
            | Event::Member(MemberEvent::Suspected { member })
            | Event::Member(MemberEvent::Refuted { member })
            | Event::Member(MemberEvent::Failed { member, .. })
            | Event::Member(MemberEvent::Left { member }) => {
                let Some(&NodesWithId { first, last }) = self.nodes_by_id.get(&member.id()) else {
                    return;
                };
                let alive = self.is_alive(last, member);
                let failed = member.status() == Status::Dead;
                if failed && alive && self.hosts[last].state == State::Running {
                    self.log.false_deaths += 1;
                    if self.is_death_forbidden(index, last) {
                        self.fail(
                            index,
                            &format!("marked node {last} as dead despite a clear path: {event:?}"),
                        );
                    }
                }
                self.check_member_event(index, first, event, alive);
                let live = member.status().is_live() && self.is_current_generation(last, member);
                if self.views.is_present(index) {
                    self.views.set(index, last, live);
                }
            }
            Event::Member(MemberEvent::Forgotten { id }) => {
                if let Some(&NodesWithId { first, .. }) = self.nodes_by_id.get(id) {
                    self.check_member_event(index, first, event, false);
                }
            }
            Event::Local(LocalEvent::Left | LocalEvent::Conflict { .. })
                if self.hosts[index].node.as_ref().is_none_or(|node| node.is_stopped()) =>
            {
                self.views.on_stop(index);
            }
            Event::Local(LocalEvent::IdChanged { old, new }) => self.change_id(index, *old, *new),
            Event::Lagged { .. } => self.resync_view(index),
            Event::Key(_) => self.check_key_event(index, event),
            Event::Topic(_) => self.check_topic_event(index, event),
            _ => {}
        }
    }

    fn check_member_event(
        &mut self,
        index: usize,
        subject: usize,
        event: &Event<u32>,
        alive: bool,
    ) {
        if let Some(checks) = &mut self.checks
            && let Err(violation) = checks.check_event(index, subject, event, alive)
        {
            self.fail(index, &violation);
        }
    }

    fn check_key_event(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.keys.check_event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    fn check_topic_event(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.topics.check_event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    /// Returns whether the generation in this record is still running.
    fn is_alive(&self, subject: usize, member: &Member<u32>) -> bool {
        self.hosts[subject].node.as_ref().is_some_and(|node| {
            let own = node.local().incarnation();
            let seen = member.incarnation();
            (own.epoch, own.nonce) == (seen.epoch, seen.nonce)
        })
    }

    /// Returns whether the record belongs to the node's current generation or a later one.
    fn is_current_generation(&self, subject: usize, member: &Member<u32>) -> bool {
        member.epoch() >= self.hosts[subject].local.epoch
    }

    /// Records that a node has drawn a new id, which it also keeps across restarts.
    fn change_id(&mut self, index: usize, old: NodeId, new: NodeId) {
        self.hosts[index].local.id = new;
        self.nodes_by_id.insert(new, NodesWithId { first: index, last: index });
        let holders = Vec::from_iter((0..self.len()).filter(|other| self.id(*other) == old));
        match holders.first().zip(holders.last()) {
            Some((&first, &last)) => self.nodes_by_id.insert(old, NodesWithId { first, last }),
            None => self.nodes_by_id.remove(&old),
        };
        for observer in 0..self.len() {
            self.resync_view(observer);
        }
    }

    /// Rebuilds a node's view from its member list.
    fn resync_view(&mut self, index: usize) {
        if let Some(checks) = &mut self.checks {
            checks.reset(index);
        }
        self.views.clear_row(index);
        let Some(node) = &self.hosts[index].node else { return };
        for member in node.members() {
            let Some(&NodesWithId { first, last }) = self.nodes_by_id.get(&member.id()) else {
                continue;
            };
            if member.id() == self.hosts[index].local.id {
                continue;
            }
            if let Some(checks) = &mut self.checks {
                checks.set_from_table(index, first, member);
            }
            if member.status().is_live()
                && self.views.is_present(index)
                && self.is_current_generation(last, member)
            {
                self.views.set(index, last, true);
            }
        }
    }

    /// Panics if checks are enabled and `holds` is false.
    pub(super) fn check(&self, index: usize, holds: bool, violation: impl FnOnce() -> String) {
        if self.config.checks && !holds {
            self.fail(index, &violation());
        }
    }

    pub(crate) fn fail(&self, index: usize, violation: &str) -> ! {
        let seed = self.config.seed;
        let now = self.now.as_micros();
        panic!("seed {seed}, {now} us, node {index}: {violation}");
    }
}
