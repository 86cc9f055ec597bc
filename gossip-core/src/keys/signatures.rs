//! Signatures of node-owned keys in a signed cluster.
//!
//! The owner signs its generation, and the key, value, version, TTL and tombstone flag. Shared keys are not signed. A
//! dead owner cannot sign, so a key that it removed can return with a member that was offline, until the owner is
//! forgotten.
//!
//! This is the worst that a malicious member can do with the unsigned data:
//!
//! | Unsigned data | Effect |
//! | --- | --- |
//! | a record that the receiver holds or has replaced | None. |
//! | the owner's short id, the shared flag | None: the signature fails, or the record is a shared key. |
//! | a record without its value | The receiver requests the value. After an excessive length, it is not caught up until it has compared keys with the owner. |
//! | the age of a key with a TTL | The TTL restarts once, or the key expires early until a live owner corrects it. |
//! | the extra TTL and its flag | A TTL of 49.7 days or more changes to any other such TTL. |
//! | the age of a tombstone | The tombstone is dropped after a minute. The history still rejects the key. |
//! | the round | The rumour slows down until anti-entropy delivers the key. |
//! | the offset and bytes of a piece | One transfer fails, because the signature covers the whole value. |
//! | history pages | Invented writers fill the history, which forgets the removed keys of dead owners. |
//! | adverts, wants, digests and lists | Extra traffic, and a barrier that passes early or minutes late. |
//!
//! A false age or TTL affects only the nodes that first learn of the write through the attacker. The member that
//! admitted a node can also keep it from catching up.

use super::ReplicatedKeys;
use super::handle::resolve_owner;
use super::message::{KeyRecord, Value};
use super::store::WriterId;
use super::store::sequence::KeyWriter;
use crate::Address;
use crate::membership::Membership;
use crate::signed::{Signature, Statement, digest};
use crate::wire::NOT_A_RUMOR;

impl ReplicatedKeys {
    /// Returns whether a record has its owner's signature, or needs none.
    ///
    /// Shared keys need none. Neither do records that will not be stored: known versions, keys of unknown owners, and
    /// offers of another owner's value.
    pub(crate) fn verify_key_record<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        record: &KeyRecord<'_>,
        signature: impl FnOnce() -> Option<Signature>,
    ) -> bool {
        let KeyWriter::Owner { short, generation_tag } = record.writer else { return true };
        let Some(owner) = resolve_owner(base, short, generation_tag) else { return true };
        let Value::Whole(value) = record.value else { return owner != base.local_id() };
        if self.store.knows(WriterId::Owner(owner), record) {
            return true;
        }
        let key = base.key_of(&owner);
        base.verify(key, Statement::Key, &record.signed(), signature().zip(Some(digest(value))))
    }

    /// Signs a key that this node owns. For another owner's key, stores the signature that was just verified.
    pub(crate) fn store_signature<A: Address>(&mut self, base: &mut Membership<A>, slot: u32) {
        let Some(proofs) = &base.state.table.proofs else { return };
        let store = &mut self.store;
        let Some(owner) = store.owner(store.records.slot(slot)) else { return };
        let signature = if owner == base.local_id() {
            let Some(record) = store.record(slot, NOT_A_RUMOR, base.state.now) else { return };
            let value = store.records.slot(slot).value();
            proofs.sign(Statement::Key, &record.signed(), value)
        } else {
            *proofs.last_signature()
        };
        store.records.slot_mut(slot).sign(&signature);
    }

    /// Re-signs this node's keys for a new generation.
    pub(crate) fn sign_keys<A: Address>(&mut self, base: &mut Membership<A>) {
        let own = Some(base.local_id());
        for slot in 0..self.store.records.slot_count() as u32 {
            let store = &self.store;
            if store.records.get(slot).is_some_and(|stored| store.owner(stored) == own) {
                self.store_signature(base, slot);
            }
        }
    }
}
