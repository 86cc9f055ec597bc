//! The start of a [quarantine](super::store::quarantine), and the decision that ends it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::ReplicatedKeys;
use super::store::quarantine::Quarantine;
use super::store::reserved::RESTORED;
use super::store::{Saved, Scope, WriterId, read_saved};
use crate::membership::Membership;
use crate::{Address, Event, KeyEvent, Member, NodeId};

/// Number of equal digests before the decision. The first peers may be catching up themselves. The digests need not
/// come in a row, which busy writers would prevent.
const MIN_AGREEMENTS: u8 = 8;

/// Minimum time between two equal digests that count, because a join causes a burst of them.
const AGREEMENT_SPACING: Duration = Duration::from_millis(500);

/// The value of [`RESTORED`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Restored {
    /// When the member's keys file was written, in milliseconds since the Unix epoch.
    written_at: u64,
    /// Whether the member has released the keys of its file.
    is_released: bool,
}

impl ReplicatedKeys {
    pub(crate) fn quarantine_shared_keys<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        bytes: &[u8],
        written_at: u64,
    ) -> bool {
        let keys = read_saved(bytes).map(|entry| match entry {
            Some(Saved::Key(record)) => Some(record),
            _ => None,
        });
        if base.state.is_stopped || keys.clone().any(|key| key.is_none()) {
            return false;
        }
        let mut has_keys = false;
        for record in keys.flatten() {
            has_keys |= self.store.put_in_quarantine(base.state.now, &record);
        }
        if has_keys {
            self.store.quarantine = Some(Quarantine {
                written_at,
                has_common_key: false,
                agreements: 0,
                next_agreement_at: base.state.now,
            });
            self.announce_restored(base, Some(Restored { written_at, is_released: false }));
        }
        has_keys
    }

    /// Counts a peer that had equal keys or was swept. After enough of them, drops or releases the quarantined keys.
    pub(crate) fn review_quarantine<A: Address>(&mut self, base: &mut Membership<A>, with: NodeId) {
        let Some(quarantine) = &mut self.store.quarantine else { return };
        if base.state.now >= quarantine.next_agreement_at {
            quarantine.agreements = quarantine.agreements.saturating_add(1);
            quarantine.next_agreement_at = base.state.now + AGREEMENT_SPACING;
        }
        let Quarantine { written_at, has_common_key, agreements, .. } = *quarantine;
        if agreements < MIN_AGREEMENTS {
            return;
        }
        // The live member with the latest file decides first. Its announcement can overtake its keys, so only its own
        // digest shows that they have arrived.
        let live =
            self.restored_members(base).filter(|(member, _)| member.record_status().is_live());
        let latest = live.max_by_key(|(_, restored)| restored.written_at);
        if let Some((member, restored)) = latest
            && self.store.is_beyond_grace(restored.written_at, written_at)
            && !(restored.is_released && member.id == with)
        {
            let member = member.id;
            if restored.is_released {
                base.cx().compare_digests(member);
            }
            return;
        }
        let released = self.restored_members(base).filter(|(_, restored)| restored.is_released);
        let ran_until = released.map(|(_, restored)| restored.written_at).max();
        let store = &mut self.store;
        store.quarantine = None;
        let slots = store.quarantined_slots();
        let is_outlived =
            ran_until.is_none_or(|ran_until| store.is_beyond_grace(ran_until, written_at));
        if is_outlived && (has_common_key || slots.is_empty()) {
            self.drop_keys(base, &slots);
            self.announce_restored(base, None);
        } else {
            for slot in slots {
                store.release(base.state.now, slot);
            }
            self.announce_restored(base, Some(Restored { written_at, is_released: true }));
        }
    }

    /// Iterates over the members whose keys come from an old file, dead ones included.
    fn restored_members<'a, A: Address>(
        &'a self,
        base: &'a Membership<A>,
    ) -> impl Iterator<Item = (&'a Member<A>, Restored)> {
        base.state.table.members().filter_map(|member| {
            let value = self.store.value_of(WriterId::Owner(member.id), RESTORED)?;
            Some((member, postcard::from_bytes(value).ok()?))
        })
    }

    fn announce_restored<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        restored: Option<Restored>,
    ) {
        let now = base.state.now;
        let value = restored.and_then(|value| postcard::to_vec(&value).ok());
        let written = match value {
            Some(value) => self.store.set(now, Scope::Own, RESTORED, &value, None),
            None => self.store.unset(now, Scope::Own, RESTORED),
        };
        if let Ok(Some(change)) = written {
            self.on_local_change(base, change);
        }
    }

    fn drop_keys<A: Address>(&mut self, base: &mut Membership<A>, slots: &[u32]) {
        let names = slots.iter().filter_map(|&slot| self.store.remove(slot));
        let keys: Vec<Box<[u8]>> = names.map(|(_, key)| key).collect();
        if !keys.is_empty() {
            base.emit(Event::Key(KeyEvent::Dropped { keys: keys.clone() }));
        }
        for key in keys {
            base.emit(Event::Key(KeyEvent::Removed { owner: None, key }));
        }
    }
}
