//! Passes the events of a node to the invariant checks, its application and the log.

use gossip_core::{Event, LocalEvent, Member, MemberEvent, Status};

use super::{Bearers, Sim};
use crate::host::State;
use crate::invariants::keys::within_limits;

impl Sim {
    /// Passes on the events of a node. Returns whether an application heard one, which may have
    /// acted.
    pub(super) fn drain_events(&mut self, index: usize) -> bool {
        let mut heard = false;
        while let Some(event) = self.hosts[index].node.as_mut().and_then(|node| node.poll_event()) {
            self.told(index, &event);
            self.note_delivery(index, &event);
            heard |= self.act(index, |app, cx| app.on_event(cx, &event)).is_some();
            self.log.event(self.now, index, event);
        }
        self.check_node(index);
        heard
    }

    /// Checks the invariants of a node after its outputs are drained.
    fn check_node(&mut self, index: usize) {
        let host = &self.hosts[index];
        let (Some(checks), Some(node)) = (&mut self.checks, &host.node) else { return };
        let drained = checks.drained(index, node, |subject| self.hosts[subject].local.id);
        let drained = drained.and_then(|()| within_limits(node));
        let (live, limit) = (node.live_peer_count(), host.config.members.max as usize);
        let (noticed, pauses) = (node.stats().traffic.pauses, host.pauses);
        if let Err(violation) = drained {
            self.fail(index, &violation);
        }
        self.check(index, live < limit, || format!("{live} live peers, {limit} is the limit"));
        self.check(index, noticed <= pauses, || {
            format!("{noticed} own pauses instead of {pauses}")
        });
    }

    /// Updates the knowledge of a node after an event.
    fn told(&mut self, index: usize, event: &Event<u32>) {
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
                let Some(&Bearers { first, last }) = self.bearers.get(&member.id()) else { return };
                let alive = self.is_alive(last, member);
                let failed = member.status() == Status::Dead;
                if failed && alive && self.hosts[last].state == State::Running {
                    self.log.false_deaths += 1;
                }
                self.tell(index, first, event, alive);
                let live = member.status().is_live() && self.is_present_life(last, member);
                if self.knowledge.is_present(index) {
                    self.knowledge.set(index, last, live);
                }
            }
            Event::Member(MemberEvent::Forgotten { id }) => {
                if let Some(&Bearers { first, .. }) = self.bearers.get(id) {
                    self.tell(index, first, event, false);
                }
            }
            Event::Local(LocalEvent::Left | LocalEvent::Conflict { .. })
                if self.hosts[index].node.as_ref().is_none_or(|node| node.is_stopped()) =>
            {
                self.knowledge.depart(index);
            }
            Event::Lagged { .. } => self.reread(index),
            Event::Key(_) => self.told_of_keys(index, event),
            Event::Topic(_) => self.told_of_message(index, event),
            _ => {}
        }
    }

    fn tell(&mut self, index: usize, subject: usize, event: &Event<u32>, alive: bool) {
        if let Some(checks) = &mut self.checks
            && let Err(violation) = checks.event(index, subject, event, alive)
        {
            self.fail(index, &violation);
        }
    }

    fn told_of_keys(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.keys.event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    fn told_of_message(&mut self, index: usize, event: &Event<u32>) {
        if let Some(checks) = &mut self.checks
            && let Some(node) = &self.hosts[index].node
            && let Err(violation) = checks.topics.event(index, node, event)
        {
            self.fail(index, &violation);
        }
    }

    /// Returns whether the process with the life of this record runs.
    fn is_alive(&self, subject: usize, member: &Member<u32>) -> bool {
        self.hosts[subject].node.as_ref().is_some_and(|node| {
            let (own, seen) = (node.local().incarnation(), member.incarnation());
            (own.epoch, own.nonce) == (seen.epoch, seen.nonce)
        })
    }

    /// Returns whether the record is not of an earlier life than the process.
    fn is_present_life(&self, subject: usize, member: &Member<u32>) -> bool {
        member.epoch() >= self.hosts[subject].local.epoch
    }

    /// Reads the table of a node that lost events.
    fn reread(&mut self, index: usize) {
        if let Some(checks) = &mut self.checks {
            checks.reset(index);
        }
        self.knowledge.clear_row(index);
        let Some(node) = &self.hosts[index].node else { return };
        for member in node.members() {
            let Some(&Bearers { first, last }) = self.bearers.get(&member.id()) else { continue };
            if member.id() == self.hosts[index].local.id {
                continue;
            }
            if let Some(checks) = &mut self.checks {
                checks.read(index, first, member);
            }
            if member.status().is_live()
                && self.knowledge.is_present(index)
                && self.is_present_life(last, member)
            {
                self.knowledge.set(index, last, true);
            }
        }
    }

    /// Panics if checks are on and this one fails.
    pub(super) fn check(&self, index: usize, holds: bool, violation: impl FnOnce() -> String) {
        if self.config.checks && !holds {
            self.fail(index, &violation());
        }
    }

    pub(crate) fn fail(&self, index: usize, violation: &str) -> ! {
        let (seed, now) = (self.config.seed, self.now.as_micros());
        panic!("seed {seed}, {now} us, node {index}: {violation}");
    }
}
