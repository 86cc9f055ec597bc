//! Encoding of broadcast drafts.

use smallvec::SmallVec;

use super::Broadcast;
use crate::congestion::Load;
use crate::journal::draft::JournalDraft;
use crate::journal::message::{CopyAck, OriginName, Part};
use crate::membership::context::Context;
use crate::transport::draft::BroadcastDraft;
use crate::util::small_vec;
use crate::wire::kind::{COPY, RECEIVED};
use crate::wire::{Bytes, ENVELOPE, HEADER, Rest, SEAL, Writer};
use crate::{Address, Instant, NodeId};

/// Size of the ping that precedes a response to an unverified node.
const PING_BYTES: usize = ENVELOPE + 19 + SEAL;

/// Size to which a bucket comparison is padded, so that the amplification limit allows a ping and a signed head in
/// reply.
const MIN_COMPARISON_BYTES: usize = 160;

impl Broadcast {
    /// Encodes as much of a draft as fits. Returns whether the remainder needs another datagram.
    ///
    /// Delayed acks are piggybacked on other acks for the same member.
    pub(crate) fn write<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: Option<NodeId>,
        draft: &mut BroadcastDraft,
        writer: &mut Writer<'_>,
    ) -> bool {
        match draft {
            BroadcastDraft::Copies { origin, first, count, part } => {
                // A copy that exceeds even an empty datagram is skipped.
                while *count > 0
                    && (self.write_copy(cx.now, *origin, *first, *part, writer)
                        || writer.is_empty())
                {
                    *first += 1;
                    *count -= 1;
                }
                *count > 0
            }
            BroadcastDraft::Received(copy_acks) => {
                let count = writer.room().saturating_sub(HEADER + 3) / CopyAck::SIZE;
                let room = count.saturating_sub(copy_acks.len());
                copy_acks
                    .extend(to.and_then(|to| self.copy_acks.take(to, room)).unwrap_or_default());
                let fitting = copy_acks.drain(..count.min(copy_acks.len()));
                let items: SmallVec<_, 16> = small_vec::collect(fitting.map(CopyAck::to_bytes));
                let load = self.sender.load(self.journal.lag.is_lagging(cx.now));
                let tail = if load == Load::NONE { &[][..] } else { &[load.0] };
                if !items.is_empty() {
                    writer.put(RECEIVED, &(Bytes(items.as_flattened()), Rest(tail)));
                }
                !copy_acks.is_empty()
            }
            BroadcastDraft::Journal(draft) => {
                let has_rest =
                    self.journal.write(cx.now, draft, writer, |writer, origin, sequence| {
                        self.write_copy(cx.now, origin, sequence, Part::Pulled, writer)
                    });
                // Padding raises the amplification limit of a peer that has not verified this node's address.
                match draft {
                    JournalDraft::Request { .. } => {
                        writer.pad((cx.config.datagram_budget + PING_BYTES) / 3 + 2);
                    }
                    JournalDraft::Buckets { .. } => writer.pad(MIN_COMPARISON_BYTES),
                    _ => {}
                }
                has_rest
            }
            BroadcastDraft::StabilityCheck { origin, range } => {
                self.write_stability_check(cx, *origin, *range, writer);
                false
            }
            BroadcastDraft::StabilityAnswer { origin } => {
                self.write_stability_answer(*origin, writer);
                false
            }
        }
    }

    /// Writes a copy, if its message is still kept. Returns `false` if it does not fit.
    fn write_copy(
        &self,
        now: Instant,
        name: OriginName,
        sequence: u64,
        part: Part,
        writer: &mut Writer<'_>,
    ) -> bool {
        let Some(origin) = self.journal.window.get(&name) else { return true };
        let Some(kept) = origin.get(sequence) else { return true };
        let fits = writer.put(COPY, &kept.signed_copy(name, now, part));
        if fits {
            self.journal.write_head_after_idle(now, origin, sequence, writer);
        }
        fits
    }
}
