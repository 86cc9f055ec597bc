//! Messages that repair records of either set: requests, digests and lists.

use smallvec::SmallVec;

use super::message::{Message as RepairMessage, Roots, Sync};
use super::{Difference, differing_digits};
use crate::membership::rumor::encode::MAX_RECORDS;
use crate::node::Node;
use crate::replica::{PerSet, Set, Want};
use crate::transport::draft::{Content, Draft, RepairDraft, RumorDraft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId};

impl<A: Address> Node<A> {
    /// Answers a request for records.
    pub(crate) fn on_want(
        &mut self,
        set: Set,
        want: Want<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let items: SmallVec<_> = want.iter().take(reply.items).collect();
        reply.take_items(items.len());
        self.respond(source, reply, Draft::Rumor(RumorDraft::Records(set, items)));
    }

    pub(crate) fn on_repair_message(
        &mut self,
        set: Set,
        message: RepairMessage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if set == Set::Keys
            && source.via == Via::Datagram
            && source.is_ours
            && self.on_sweep_answer(source.member, &message)
        {
            return;
        }
        if set == Set::Keys
            && source.via == Via::Datagram
            && !matches!(message, RepairMessage::Roots(_))
            && self.defers_keys_of(source.member)
        {
            return;
        }
        match message {
            RepairMessage::Sync(sync) => self.on_sync(set, sync, source, reply),
            RepairMessage::Roots(roots) => self.on_roots(set, &roots, source),
            RepairMessage::Digests(digests) => {
                let difference = &mut reply.differences[set];
                let view = self.state.view(set);
                let (found, left_out) = difference.on_digests(view, &digests, reply.items);
                reply.take_items(found);
                self.state.stats.repair.deferred += left_out as u64;
            }
            // The end of a reply is handled with its request.
            RepairMessage::SyncEnd(_) => {}
        }
    }

    fn on_roots(&mut self, set: Set, roots: &Roots, source: &Source<'_, A>) {
        let Some(with) = source.member.filter(|_| source.has_answered) else { return };
        if set == Set::Keys {
            self.transfer.on_difference(with);
            if self.defers_keys_of(Some(with)) {
                return;
            }
        }
        let view = self.state.view(set);
        let differing = differing_digits(view, roots);
        let hot = self.rumors[set].hot_digits(view);
        self.reconcilers[set].on_roots(&mut self.state.cx(), with, differing, hot);
    }

    fn on_sync(&mut self, set: Set, sync: Sync<'_>, source: &Source<'_, A>, reply: &mut Reply) {
        let difference = &mut reply.differences[set];
        let is_request = source.via == Via::Request;
        let max = if is_request { reply.items.min(MAX_RECORDS) } else { reply.items };
        let found = difference.on_sync(self.state.view(set), sync, max);
        let mut answer = None;
        if is_request {
            let records = core::mem::take(&mut difference.records);
            let mut wants = core::mem::take(&mut difference.wants);
            let mut more = found > 0 && found == max;
            if set == Set::Keys && self.declines_push(source.member, wants.len()) {
                // `more` without a record ends the sender's sync, which would only list further keys.
                more |= records.is_empty() && !wants.is_empty();
                wants.clear();
            }
            answer = Some(RepairDraft { set, content: Content::Answer { records, wants, more } });
        }
        reply.take_items(found);
        if let Some(answer) = answer {
            self.respond(source, reply, Draft::Repair(answer));
        }
    }

    /// Notes the digests of a member's sets.
    pub(crate) fn on_contact(&mut self, with: NodeId, digests: PerSet<u32>) {
        for set in Set::ALL {
            self.on_digest(set, with, digests[set]);
        }
        self.on_keys_contact(with, digests.keys);
    }

    /// Notes the digest of one of a member's sets.
    pub(crate) fn on_digest(&mut self, set: Set, with: NodeId, digest: u32) {
        let hot = !self.rumors[set].is_idle();
        self.reconcilers[set].on_contact(&mut self.state.cx(), with, digest, hot);
    }

    pub(crate) fn answer_difference(
        &mut self,
        set: Set,
        difference: Difference,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Difference { prefixes, mut records, mut wants, mut unexplained } = difference;
        if !unexplained.is_empty() && self.begins_exchange(set, source) {
            unexplained.truncate(reply.items);
            reply.take_items(unexplained.len());
            records.extend_from_slice(&unexplained);
            wants.append(&mut unexplained);
        }
        if !prefixes.is_empty() {
            let content = Content::Descend(prefixes);
            self.respond(source, reply, Draft::Repair(RepairDraft { set, content }));
        }
        if !wants.is_empty() {
            // A sender that came this far has usually verified this node. If it has not, the next
            // comparison repairs the difference.
            let want = RumorDraft::Want { set, items: wants, padded: false };
            self.respond(source, reply, Draft::Rumor(want));
        }
        if !records.is_empty() {
            self.respond(source, reply, Draft::Rumor(RumorDraft::Records(set, records)));
        }
    }

    /// Returns whether to exchange whole the records of a list that explained no difference.
    fn begins_exchange(&mut self, set: Set, source: &Source<'_, A>) -> bool {
        let is_verified = source.is_verified || source.has_answered;
        let with = source.member.filter(|_| is_verified && source.via == Via::Datagram);
        with.is_some_and(|with| self.reconcilers[set].begin_exchange(&mut self.state.cx(), with))
    }
}
