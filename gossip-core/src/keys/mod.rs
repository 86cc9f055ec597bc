//! The replicated key-value store, as a protocol on top of membership.
//!
//! Every node holds all keys. [`store`] merges records in any order with the same result, so replication only has to
//! deliver each record somehow. Keys reuse the rumours and anti-entropy of members, through a second [`Replication`].
//!
//! # How a write reaches every node
//!
//! 1. [`command`] writes the key to the store, and starts a *rumour*. Receivers merge and forward it in [`handle`].
//! 2. *Anti-entropy* delivers what rumours miss. Pings and acks carry a digest of the store. If digests keep differing,
//!    two nodes descend their Merkle tries by datagram, and exchange the differing records.
//! 3. A node that lacks many keys, as after a join, pulls them over a stream in a bulk [`transfer`].
//! 4. All of these only *offer* a large value, which the receiver then downloads in parts ([`values`]).
//!
//! [`sync`] chooses between 2 and 3. It also detects when the node has converged with its peers, which the application
//! sees as readiness and barriers.
//!
//! A deletion spreads as a tombstone. After the tombstone has expired, the [history](store::history) of seen versions
//! prevents the key's resurrection.
//!
//! # Other modules
//!
//! | Module | Purpose |
//! | --- | --- |
//! | [`message`], [`encode`] | The wire format |
//! | [`overflow`] | Pauses anti-entropy while peers have keys that exceed this node's limits |
//! | [`persist`] | Restores the keys file |
//! | [`drift`] | Detects clock skew |
//! | [`annotations`], [`survey`] | Publish keyrings and zone RTTs in reserved keys |
//!
//! # Terms
//!
//! | Term | Meaning |
//! | --- | --- |
//! | record | One version of a key: a value or a tombstone |
//! | stamp | The version number of a record |
//! | short id | A 32-bit hash of a key and its owner, which is the key's position in the trie |
//! | slot | The index of a record in this node's store |
//! | fingerprint, digest | The 64-bit sum of all record hashes, and that sum folded to 32 bits |
//! | sync version | 32 bits of one record's hash, which shows equality but no order |
//! | want | A request for records by short id |
//! | welcome | A seed's reply to a join |
//! | remote | In another zone |
//!
//! `docs/protocol/keys.md` specifies the wire format and the merge rules.
//!
//! # Security
//!
//! Without signatures, nothing authenticates the writer of a record. An attacker who can send to the cluster can write,
//! remove and resurrect shared keys, expire a key with a TTL early, and show a wrong value for a node-owned key until
//! its owner refutes it. A dead owner cannot refute. The attacker can also make an owner drop and republish its keys
//! every ten seconds, and have a member's next shared writes removed until that member picks a new writer name. Keys of
//! unknown owners are never stored. [`signatures`] lists what remains possible in signed mode.

mod annotations;
pub(crate) mod command;
mod context;
mod drift;
mod encode;
mod handle;
pub(crate) mod message;
mod new_id;
mod overflow;
mod persist;
mod signatures;
pub(crate) mod store;
mod survey;
pub(crate) mod sync;
#[cfg(test)]
pub(crate) mod testing;
mod transfer;
mod values;

use alloc::boxed::Box;
use alloc::vec::Vec;

use drift::PeerClocks;
use message::KeysMessage;
use overflow::{Cause, Overflow};
use store::write::ordinary_name;
use store::{OwnWriter, Store};
use survey::Survey;
use sync::Synchronizer;
use transfer::Transfer;
use values::download::Downloads;
use values::retained::Retained;
use values::upload::Uploads;

use crate::id::ShortId;
use crate::member::{Change, Group};
use crate::membership::Membership;
use crate::membership::cached_timer::CachedTimer;
use crate::membership::context::State;
use crate::membership::detector::message::Ack;
use crate::membership::protocol::{Notice, Protocol};
use crate::membership::repair::message::RepairMessage;
use crate::membership::replication::Replication;
use crate::membership::rumor::Rumors;
use crate::membership::rumor::message::RumorMessage;
use crate::replica::{Set, View};
use crate::transport::draft::Draft;
use crate::transport::requests::RequestKind;
use crate::transport::source::{Reply, Source};
use crate::wire::kind::{REPAIR_KINDS, RUMOR_KINDS, group};
use crate::wire::{ReadError, Writer};
use crate::{Address, Instant, NodeId, Status, time};

/// The key-value protocol of one node. Its methods take the membership layer below it as `base`.
#[derive(Clone, Debug)]
pub(crate) struct ReplicatedKeys {
    store: Store,
    replication: Replication,
    sync: CachedTimer<Synchronizer>,
    downloads: CachedTimer<Downloads>,
    uploads: Uploads,
    retained: Retained,
    transfer: Box<Transfer>,
    clocks: PeerClocks,
    survey: Survey,
    /// Whether `StoreFull` has been emitted since the store last had room.
    store_full_reported: bool,
    /// The causes for which `Refused` has been emitted during this overflow.
    reported_causes: Vec<Cause>,
    overflow: Option<Overflow>,
}

impl ReplicatedKeys {
    /// Creates an empty store. `name` identifies this node as a writer of shared keys.
    pub(crate) fn new<A: Address>(state: &State<A>, entropy: &[u8; 32], name: ShortId) -> Self {
        let State { now, ref config, ref table, .. } = *state;
        let own = table.local();
        let writer = OwnWriter {
            id: own.member.id,
            short: own.short,
            generation_tag: table.local_tag(),
            name: ordinary_name(name),
        };
        Self {
            store: Store::new(config, writer, table.cluster, table.secret),
            replication: Replication::new(entropy, Set::Keys),
            sync: CachedTimer::new(Synchronizer::new(now, entropy)),
            downloads: CachedTimer::new(Downloads::new(entropy)),
            uploads: Uploads::default(),
            retained: Retained::default(),
            transfer: Box::new(Transfer::new(now, entropy)),
            clocks: PeerClocks::new(now, config.keys.max_clock_drift),
            survey: Survey::new(entropy),
            store_full_reported: false,
            reported_causes: Vec::new(),
            overflow: None,
        }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    fn on_member_changed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        id: NodeId,
        change: &Change,
    ) {
        let supports_keys = base.state.table.is_live_in(&id, Group::Keys);
        if !supports_keys || change.visible.is_some_and(|changes| changes.restarted) {
            self.sync.lose_seed(&mut base.cx(), id);
        }
        if change.before == Some(Status::Dead) && supports_keys {
            // A partition may have healed, with writes on the other side.
            self.sync.fall_behind(&base.cx());
        }
        self.remove_stale_keys(base, id);
        if change.after == Status::Leaving && change.before != Some(Status::Leaving) {
            self.resume_anti_entropy(base);
        }
        if change.before.is_none() && change.after.is_live() {
            self.forget_owner_history(base, &id);
        }
    }
}

impl<A: Address> Protocol<A> for ReplicatedKeys {
    fn check(&self, kind: u8, body: &[u8]) -> Result<(), ReadError> {
        match group(kind) {
            RUMOR_KINDS => RumorMessage::read(kind, body).map(drop),
            REPAIR_KINDS => RepairMessage::read(kind, body).map(drop),
            _ => KeysMessage::read(kind, body).map(drop),
        }
    }

    fn on_message(
        &mut self,
        base: &mut Membership<A>,
        kind: u8,
        body: &[u8],
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if let Ok(message) = KeysMessage::read(kind, body) {
            self.on_keys_message(base, message, body, source, reply);
        } else if let Ok((_, message)) = RepairMessage::read(kind, body) {
            self.on_repair_message(base, message, source, reply);
        } else if let Ok(RumorMessage::Adverts(_, items)) = RumorMessage::read(kind, body) {
            self.replication.on_adverts(&mut base.cx(), &self.store, items, source, reply);
        }
    }

    fn finish_reply(
        &mut self,
        base: &mut Membership<A>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        self.replication.finish_reply(&mut base.cx(), &self.store, source, reply);
    }

    fn on_notice(&mut self, base: &mut Membership<A>, notice: &Notice<'_>) {
        match *notice {
            Notice::MemberChanged { id, change } => self.on_member_changed(base, id, change),
            Notice::MemberRemoved { id } => self.remove_stale_keys(base, id),
            Notice::Annotate { annotation, value } => self.annotate(base, annotation, value),
            Notice::Probed { id } => self.check_zone(base, id),
            Notice::Digest { from, digest } if !base.state.table.is_outside(&from, Group::Keys) => {
                self.on_source_digest(from, digest);
                self.replication.on_digest(&mut base.cx(), &self.store, from, digest);
                self.on_peer_digest(base, from, digest);
            }
            Notice::Exchange { with, prefer_request } => {
                self.begin_exchange(base, with, prefer_request);
            }
            Notice::Replied { request, end, delivered, .. } => match request.kind {
                RequestKind::Sync { .. } => self.on_page_reply(base, request, end, delivered),
                RequestKind::Fetch(_) | RequestKind::Part(_) => {
                    self.downloads.on_reply(&base.cx(), request.to, delivered);
                }
                RequestKind::History(from) => {
                    self.sync.history.on_request_ended(&mut base.cx(), request.to, from);
                }
                _ => {}
            },
            Notice::RequestFailed { request } => match request.kind {
                RequestKind::Sync { .. } => self.on_page_failed(base, request.to),
                RequestKind::Fetch(_) | RequestKind::Part(_) => {
                    self.downloads.on_failure(&base.cx(), request.to);
                    // This notice can arrive after `flush`, so the retry cannot be left to it.
                    self.downloads.advance(&mut base.cx());
                }
                RequestKind::History(from) => {
                    self.sync.history.on_request_ended(&mut base.cx(), request.to, from);
                }
                _ => {}
            },
            Notice::Fetch { seed, stamp } => self.fetch(base, seed, stamp),
            Notice::NewGeneration if self.store.begin_generation(base.state.table.local_tag()) => {
                self.on_keys_changed(base);
                self.sign_keys(base);
            }
            Notice::NewId { old } => self.on_new_id(base, old),
            Notice::Leave if !base.is_leaving() => self.hand_over(base),
            Notice::Left => self.report_handover(base),
            _ => {}
        }
    }

    fn on_ack(
        &mut self,
        base: &mut Membership<A>,
        from: Option<NodeId>,
        ack: &Ack,
    ) -> Option<NodeId> {
        if let Some(surveyed) = self.survey.on_ack(&mut base.cx(), ack.nonce) {
            return Some(surveyed);
        }
        let from = from?;
        self.on_round_ack(base, from, ack.nonce, ack.keys).then_some(from)
    }

    fn on_timeout(&mut self, base: &mut Membership<A>) {
        self.expire_keys(base);
        self.retained.expire(base.state.now, &base.state.config);
        self.step_overflow(base);
        self.replication.on_timeout(&mut base.cx(), &self.store);
        if self.sync.is_due(base.state.now) {
            self.on_sync_timeout(base);
        }
        self.survey_zones(base);
    }

    fn flush(&mut self, base: &mut Membership<A>) {
        self.review_fetch(base);
        self.review_handover(base);
        if self.downloads.is_dirty() || self.downloads.is_due(base.state.now) {
            self.downloads.advance(&mut base.cx());
        }
        self.sync.cache_timeout();
        self.downloads.cache_timeout();
    }

    fn next_timeout(&self, state: &State<A>) -> Option<Instant> {
        time::earliest([
            self.store.next_expiry(),
            self.overflow.as_ref().map(|overflow| overflow.next_step),
            self.replication.next_timeout(state.is_blocked),
            self.sync.next_timeout(),
            self.downloads.next_timeout(),
        ])
    }

    fn encode(
        &mut self,
        base: &mut Membership<A>,
        to: Option<NodeId>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
    ) -> bool {
        match draft {
            Draft::Keys(draft) => draft.write(&mut self.store.cx(base), &self.retained, writer),
            _ => self.replication.encode(&mut base.cx(), &self.store, to, draft, writer),
        }
    }

    fn piggyback(
        &mut self,
        base: &mut Membership<A>,
        to: Option<NodeId>,
        is_ping: bool,
        writer: &mut Writer<'_>,
    ) {
        if to.is_some_and(|to| base.state.table.is_outside(&to, Group::Keys)) {
            return;
        }
        let cx = &self.store.cx(base);
        if is_ping {
            self.clocks.write_clock_if_due(cx, writer);
        }
        self.clocks.write_for_newcomer(cx, to, writer);
    }

    fn replica(&self) -> Option<(View<'_>, &Rumors)> {
        Some((&self.store, &self.replication.rumors))
    }

    fn clock_reading(&self, now: Instant) -> Option<u64> {
        self.store.clock_reading(now)
    }

    fn has_undelivered_data(&self, _: Instant) -> bool {
        self.sync.is_handing_over()
    }
}
