//! Replication of one set of records: rumours spread its changes, and anti-entropy repairs what they miss.
//!
//! The member list has one instance, and the key-value store another.

use smallvec::SmallVec;

use super::context::Context;
use super::repair::message::{RepairMessage, Sync, SyncEnd};
use super::repair::{Difference, Reconciler, differing_digits};
use super::rumor::Rumors;
use super::rumor::encode::{max_records, write_want};
use crate::id::ShortId;
use crate::replica::{Advert, Set, View, Want};
use crate::transport::draft::{Content, Draft, RepairDraft, RumorDraft, padded_want};
use crate::transport::requests::{InFlight, MAX_RETRIES, RequestKind};
use crate::transport::source::{Reply, Source, Via};
use crate::util::small_vec;
use crate::wire::kind::SYNC_END;
use crate::wire::{Items, Writer};
use crate::{Address, Instant, NodeId, time};

/// Encoded size of a [`SyncEnd`].
const SYNC_END_LEN: usize = 8;

/// The components that keep one set of records equal on all nodes.
#[derive(Clone, Debug)]
pub(crate) struct Replication {
    pub(crate) rumors: Rumors,
    pub(crate) reconciler: Reconciler,
    /// The differences found in the current datagram or frame, which [`finish_reply`](Self::finish_reply) answers.
    pub(super) difference: Difference,
}

impl Replication {
    pub(crate) fn new(entropy: &[u8; 32], set: Set) -> Self {
        Self {
            rumors: Rumors::new(entropy, set),
            reconciler: Reconciler::new(entropy, set),
            difference: Difference::default(),
        }
    }

    /// Returns whether the last few peers had the same records, and no rumour is in progress.
    pub(crate) fn is_settled(&self, peers: usize) -> bool {
        self.rumors.is_idle() && self.reconciler.is_settled(peers)
    }

    pub(crate) fn next_timeout(&self, is_blocked: bool) -> Option<Instant> {
        let rumors = if is_blocked { None } else { self.rumors.next_timeout() };
        time::earliest([rumors, self.reconciler.next_timeout()])
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        if !cx.is_blocked {
            self.rumors.on_timeout(cx, view);
        }
        self.reconciler.on_timeout(cx, view);
    }

    /// Handles a peer's digest.
    pub(crate) fn on_digest<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        from: NodeId,
        digest: u32,
    ) {
        self.reconciler.on_digest(cx, view, from, digest, !self.rumors.is_idle());
    }

    /// Requests the advertised records that this node lacks. The sender also becomes a fallback, if its
    /// amplification limit has room for the retry.
    pub(crate) fn on_adverts<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        items: Items<'_, { Advert::SIZE }>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let adverts = || items.iter().map(Advert::from_bytes);
        let wanted = self.rumors.on_advert(cx, view, adverts());
        if !wanted.is_empty() {
            let want = RumorDraft::Want { set: view.set(), items: wanted, padded: true };
            cx.respond(source, reply, want.into());
        }
        let retry = padded_want(1, cx.table.proofs.is_some());
        if reply.take_bytes(Some(retry)) >= retry
            && let Some(from) = source.member
        {
            self.rumors.add_fallback(view, from, adverts());
        }
    }

    /// Handles an anti-entropy message. For a page that came over a stream, returns the reply for the caller to send.
    pub(crate) fn on_message<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        message: RepairMessage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) -> Option<RepairDraft> {
        match message {
            RepairMessage::Sync(sync) => return self.on_sync(cx, view, sync, source.via, reply),
            RepairMessage::Roots(roots) => {
                if source.has_answered
                    && let Some(from) = source.member
                {
                    let differing = differing_digits(view, &roots);
                    let hot = self.rumors.hot_digits(view);
                    self.reconciler.on_roots(cx, view, from, differing, hot);
                }
            }
            RepairMessage::Digests(digests) => {
                let (found, left_out) = self.difference.on_digests(view, &digests, reply.items);
                reply.take_items(found);
                cx.stats.repair.deferred += left_out as u64;
            }
            // The end of a reply is handled with its request.
            RepairMessage::SyncEnd(_) => {}
        }
        None
    }

    fn on_sync<A>(
        &mut self,
        cx: &Context<'_, A>,
        view: View<'_>,
        sync: Sync<'_>,
        via: Via,
        reply: &mut Reply,
    ) -> Option<RepairDraft> {
        let is_request = via == Via::Request;
        let max =
            if is_request { reply.items.min(max_records(cx, view.set())) } else { reply.items };
        let found = self.difference.on_sync(view, sync, max);
        reply.take_items(found);
        is_request.then(|| {
            let records = core::mem::take(&mut self.difference.records);
            let wants = core::mem::take(&mut self.difference.wants);
            let content = Content::Answer { records, wants, more: found > 0 && found == max };
            RepairDraft { set: view.set(), content }
        })
    }

    /// Answers the differences that a datagram or frame has shown.
    pub(crate) fn finish_reply<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let set = view.set();
        let Difference { prefixes, mut records, mut wants, mut unexplained } =
            core::mem::take(&mut self.difference);
        let is_verified = source.is_verified || source.has_answered;
        if let Some(with) = source.member
            && is_verified
            && source.via == Via::Datagram
            && !unexplained.is_empty()
            && self.reconciler.begin_exchange(cx, view, with)
        {
            unexplained.truncate(reply.take_items(unexplained.len()));
            records.extend_from_slice_copy(&unexplained);
            wants.append(&mut unexplained);
        }
        if !prefixes.is_empty() {
            let descent = RepairDraft { set, content: Content::Descend(prefixes) };
            cx.respond(source, reply, descent.into());
        }
        if !wants.is_empty() {
            // A sender that came this far has usually verified this node. If it has not, the next comparison repairs
            // the difference.
            cx.respond(source, reply, RumorDraft::Want { set, items: wants, padded: false }.into());
        }
        if !records.is_empty() {
            cx.respond(source, reply, RumorDraft::Records(set, records).into());
        }
    }

    /// Handles the reply to a page. Returns where the comparison continues, and the retries left there.
    pub(crate) fn on_page_reply<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        request: &InFlight,
        end: Option<SyncEnd>,
    ) -> Option<(ShortId, u8)> {
        let RequestKind::Sync { first, next, retries_left, .. } = request.kind else { return None };
        if let Some(end) = end {
            self.on_digest(cx, view, request.to, end.digest);
        }
        if end.is_some_and(|end| end.more) && retries_left > 0 {
            Some((first, retries_left - 1))
        } else {
            next.map(|first| (first, MAX_RETRIES))
        }
    }

    /// Writes as much of a draft about these records as fits. Returns whether the draft has more to write.
    pub(crate) fn encode<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: Option<NodeId>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
    ) -> bool {
        match draft {
            Draft::Rumor(draft) => self.rumors.write(cx, view, to, draft, writer),
            Draft::Repair(RepairDraft {
                set,
                content: Content::Answer { records, wants, more },
            }) => {
                write_want(writer, *set, wants, &mut cx.transport.scratch);
                let has_rest = writer.with_reserve(SYNC_END_LEN, |writer| {
                    self.rumors.write_records(cx, view, records, writer)
                });
                let more = has_rest || !wants.is_empty() || *more;
                writer.put(set.kind(SYNC_END), &SyncEnd { digest: view.digest(), more });
                false
            }
            Draft::Repair(draft) => draft.write(view, writer, &mut cx.transport.scratch),
            _ => false,
        }
    }
}

/// Answers a request for records.
pub(crate) fn on_want<A: Address>(
    cx: &mut Context<'_, A>,
    set: Set,
    want: Want<'_>,
    source: &Source<'_, A>,
    reply: &mut Reply,
) {
    let items: SmallVec<_, _> = small_vec::collect(want.iter().take(reply.items));
    reply.take_items(items.len());
    cx.respond(source, reply, RumorDraft::Records(set, items).into());
}

/// Starts exchanging all differing records with a member.
///
/// Calls `request` to use a stream if the caller prefers one or the set is large. Uses datagrams if another stream
/// exchange is in flight, because its connection is evidently slow.
pub(crate) fn begin_exchange<A: Address>(
    cx: &mut Context<'_, A>,
    set: Set,
    len: usize,
    with: NodeId,
    prefer_request: bool,
    request: impl FnOnce(&mut Context<'_, A>) -> bool,
) {
    let is_small = Sync::ITEM_LEN * len < cx.config.datagram_budget / 2;
    let by_request = (prefer_request || !is_small) && !cx.transport.requests.is_syncing(set);
    let has_started =
        (by_request && request(cx)) || exchange_by_datagram(cx, set, with, ShortId(0));
    cx.stats.repair.syncs += u64::from(has_started);
}

/// Starts an exchange over datagrams. Returns whether it did.
pub(crate) fn exchange_by_datagram<A: Address>(
    cx: &mut Context<'_, A>,
    set: Set,
    with: NodeId,
    first: ShortId,
) -> bool {
    // The reply can be a hundred times as large as the page, so the peer must have verified this node.
    if !cx.table.is_verified(&with) {
        return false;
    }
    // A queued page is encoded only when it is sent, so it already covers any later changes.
    if cx.transport.outbox.background.iter().any(|out| out.draft.is_sync()) {
        return false;
    }
    cx.enqueue_to(with, RepairDraft { set, content: Content::Sync { first } }.into())
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;
    use crate::membership::testing::{World, source};

    #[test]
    fn adverts_cause_one_retry_if_the_amplification_limit_has_room() {
        let advert = |short| Advert { short: ShortId(short), version: 0 }.to_bytes();
        let adverts: Vec<_> = (1..=20).flat_map(advert).collect();
        for (limit, retries) in [(None, 1), (Some(2_000), 1), (Some(400), 0)] {
            let mut world = World::new(Config::lan(), 1);
            let mut members = Replication::new(&[0; 32], Set::Members);
            let source = source(&world, Via::Datagram);
            let mut reply = Reply::default();
            reply.bytes = limit;
            world.with_members(|cx, view| {
                members.on_adverts(cx, view, Items(&adverts), &source, &mut reply);
            });
            // The request takes 820 bytes, and the retry 49.
            assert_eq!(reply.bytes, limit.map(|limit: usize| limit.saturating_sub(820 + 49)));
            while let Some(at) = members.rumors.next_timeout() {
                world.now = at;
                world.with_members(|cx, view| members.rumors.on_timeout(cx, view));
            }
            assert_eq!(world.effects().len(), retries);
        }
    }
}
