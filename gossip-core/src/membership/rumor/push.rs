//! Pushes of fresh rumours.

use super::{Rumors, Stage, push_age_limit};
use crate::member::Group;
use crate::membership::context::Context;
use crate::replica::View;
use crate::transport::draft::RumorDraft;
use crate::wire::Writer;
use crate::{Address, NodeId};

impl Rumors {
    /// Pushes the fresh rumours: at each remaining age to a few members.
    pub(super) fn push<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        self.retire(cx, push_age_limit);
        let fresh = || self.hot.iter().filter(|rumor| rumor.stage == Stage::Fresh);
        let Some(youngest) = fresh().map(|rumor| rumor.age).min() else { return };
        // A member that sent all of them does not need them back.
        let mut sources = fresh().map(|rumor| rumor.from);
        let first = sources.next().flatten();
        let source = first.filter(|_| sources.all(|other| other == first));
        for rumor in &mut self.hot {
            if rumor.stage == Stage::Fresh {
                rumor.stage = Stage::Pushed;
                rumor.pushed_at = Some(cx.now);
            }
        }
        let count = cx.timing.fanout(cx.config.rumors.fanout);
        for hops in 0..push_age_limit.saturating_sub(youngest) {
            for to in self.sample_receivers(cx, count, source) {
                cx.send(to, RumorDraft::Push { set: self.set, hops, first: 0 });
            }
        }
    }

    /// Writes the pushed rumours to a datagram for `to`, `hops` ages older than they arrived,
    /// starting at index `first`. Returns the index for the next datagram if one is needed.
    pub(crate) fn write_pushes<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: NodeId,
        hops: u8,
        first: u8,
        writer: &mut Writer<'_>,
    ) -> Option<u8> {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        let subject = cx.table.short(&to);
        for (index, rumor) in (0..).zip(&self.hot).skip(first.into()) {
            let age = rumor.age.saturating_add(hops);
            // The subject of a record knows it.
            let wanted = rumor.from != Some(to) && rumor.short != subject;
            if rumor.stage != Stage::Pushed
                || age >= push_age_limit
                || !wanted
                || !rumor.is_in(view)
            {
                continue;
            }
            if view.write(writer, rumor.slot, age, cx.now) {
                continue;
            }
            if !writer.is_empty() {
                return Some(index);
            }
            if !view.write_without_value(writer, rumor.slot, age, cx.now) {
                // The record does not even fit alone.
                cx.stats.members.records_oversize += 1;
            }
        }
        None
    }
}
