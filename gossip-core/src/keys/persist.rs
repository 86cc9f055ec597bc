//! Restores shared keys from an export, and from the [log of changes](super::store::change_log) after it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::ReplicatedKeys;
use super::command::exceeded_size;
use super::message::KeyRecord;
use super::store::saved::{with_added_age, with_downtime};
use super::store::{KeyMerge, Refusal, Saved, WriterId, read_saved};
use crate::membership::Membership;
use crate::{Address, CommandError, Instant};

impl ReplicatedKeys {
    pub(crate) fn take_changes(&mut self, now: Instant) -> Vec<u8> {
        self.store.take_changes(now)
    }

    pub(crate) fn restore_shared_keys<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        bytes: &[u8],
        downtime: Duration,
    ) -> Result<usize, CommandError> {
        base.ensure_running()?;
        let entries = read_saved(bytes);
        let mut end = Instant::ORIGIN;
        // Only the last version of a key counts, also towards the limits.
        let mut last_entries = BTreeMap::new();
        for (index, entry) in entries.clone().enumerate() {
            match entry.ok_or(CommandError::Malformed)? {
                Saved::Time(time) => end = time,
                Saved::Key(record) => _ = last_entries.insert(record.key, index),
                Saved::History(_) => {}
            }
        }
        let entries = entries.flatten();
        self.store.restore_limit = None;
        self.store.restore_lacks_history =
            !bytes.is_empty() && entries.clone().all(|entry| matches!(entry, Saved::Key(_)));
        let mut restored = 0;
        let mut uptime = Duration::ZERO;
        let mut superseded = Vec::new();
        let mut refused = Vec::new();
        for (index, entry) in entries.clone().enumerate() {
            match entry {
                Saved::Time(time) => uptime = end.saturating_duration_since(time),
                Saved::Key(record) if last_entries.get(record.key) != Some(&index) => {
                    superseded.push((record.writer, record.stamp));
                }
                Saved::Key(record) => {
                    let at_stop = with_added_age(record, uptime);
                    match self.restore_key(base, &with_downtime(at_stop, downtime)) {
                        Ok(is_added) => restored += usize::from(is_added),
                        Err(refusal) => {
                            self.on_saved_key_refused(base, refusal);
                            refused.push(at_stop);
                        }
                    }
                }
                Saved::History(_) => {}
            }
        }
        // The history comes last. It contains the versions of the saved keys, which would otherwise be zombies.
        for (writer, stamp) in superseded {
            self.store.history.add(base.state.now, writer, stamp);
        }
        for entry in entries {
            if let Saved::History(extracts) = entry {
                self.learn_history(base, extracts);
            }
        }
        // Refused keys were not deleted, so this node must accept them from peers. That includes keys that expired only
        // because the wall clock is wrong.
        for record in &refused {
            self.store.forget_version(base.state.now, record);
        }
        if !self.is_refusing() {
            // Anti-entropy must find out whether peers have the refused keys, which is then reported separately.
            self.end_overflow();
            self.store_full_reported = false;
        }
        Ok(restored)
    }

    /// Merges a saved record, and returns whether it has changed the store.
    fn restore_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        record: &KeyRecord<'_>,
    ) -> Result<bool, Refusal> {
        if let Some(limit) = exceeded_size(base, record.key, record.value.len()) {
            return Err(Refusal::Exceeds(limit));
        }
        let was_seen = self.store.has_seen(record);
        match self.store.merge(base.state.now, WriterId::Shared(record.writer.short()), record) {
            KeyMerge::Changed(change) => {
                self.on_key_change(base, change, None, None);
                Ok(true)
            }
            // A version that an earlier restore has shown to be gone must stay in the history.
            KeyMerge::Refused(Refusal::Expired) if was_seen => Ok(false),
            KeyMerge::Refused(refusal) => Err(refusal),
            KeyMerge::Known | KeyMerge::Zombie | KeyMerge::NeedsValue { .. } => Ok(false),
        }
    }

    fn on_saved_key_refused<A: Address>(&mut self, base: &mut Membership<A>, refusal: Refusal) {
        if let Refusal::Exceeds(limit) = refusal {
            self.store.restore_limit.get_or_insert(limit);
        }
        self.on_key_refused(base, refusal, None, None);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;
    use crate::{Config, Epoch, Local, Node, NodeId, Scope};

    const GRACE: Duration = Duration::from_mins(10);

    fn at(seconds: u64) -> Instant {
        Instant::ORIGIN + Duration::from_secs(seconds)
    }

    fn node(seed: u8) -> Node<u32> {
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1);
        let config = Config::lan().with(|config| config.keys.grace = GRACE);
        Node::new(Instant::ORIGIN, local, config, [seed; 32]).unwrap()
    }

    fn restored(bytes: &[u8], now: Instant) -> Node<u32> {
        let mut node = node(9);
        node.restore_shared_keys(now, bytes, Duration::ZERO).unwrap();
        node
    }

    fn export(node: &Node<u32>, now: Instant) -> Vec<u8> {
        let mut bytes = Vec::new();
        node.export_shared_keys(now, &mut bytes);
        bytes
    }

    #[test]
    fn only_shared_keys_are_logged_and_only_on_request() {
        let mut node = node(0);
        node.set_key(at(0), Scope::Shared, b"before", b"", None).unwrap();
        assert_eq!(node.keys().unexported_bytes(), 0);
        drop(node.export_shared_changes(at(0)));
        node.set_key(at(0), Scope::Own, b"own", b"", None).unwrap();
        assert_eq!(node.keys().unexported_bytes(), 0);
        node.set_key(at(0), Scope::Shared, b"after", b"", None).unwrap();
        let restored = restored(&node.export_shared_changes(at(0)), at(0));
        assert_eq!(restored.keys().iter().map(|it| it.key).collect::<Vec<_>>(), [b"after"]);
        assert!(!restored.keys().restore_lacks_history());
    }

    #[test]
    fn expiry_is_a_change_that_needs_no_wall_clock() {
        let mut node = node(0);
        let mut log = node.export_shared_changes(at(0));
        node.set_key(at(0), Scope::Shared, b"a", b"", Some(Duration::from_secs(5))).unwrap();
        log.extend(node.export_shared_changes(at(0)));
        node.handle_timeout(at(5));
        assert_ne!(node.keys().unexported_bytes(), 0);
        log.extend(node.export_shared_changes(at(5)));
        assert_eq!(restored(&log, at(0)).keys().records(), 0);
    }

    #[test]
    fn expiry_during_the_downtime_uncovers_nothing_and_peers_can_correct_it() {
        let mut writer = node(0);
        let mut log = writer.export_shared_changes(at(0));
        writer.set_key(at(0), Scope::Shared, b"a", b"older", None).unwrap();
        writer.set_key(at(0), Scope::Shared, b"a", b"newer", Some(GRACE)).unwrap();
        log.extend(writer.export_shared_changes(at(0)));

        let mut restarted = node(1);
        restarted.restore_shared_keys(at(0), &log, 2 * GRACE).unwrap();
        assert_eq!(restarted.keys().get_shared(b"a"), None);
        // The wall clock was wrong.
        restarted.restore_shared_keys(at(0), &export(&writer, at(0)), Duration::ZERO).unwrap();
        assert_eq!(restarted.keys().get_shared(b"a").unwrap().value, b"newer");
    }

    /// Returns the export of a node that wrote the key `a` at this time, cut off from all others.
    fn write_elsewhere(seed: u8, now: Instant) -> Vec<u8> {
        let mut writer = node(seed);
        writer.set_wall_clock(at(0), 1_000);
        writer.set_key(now, Scope::Shared, b"a", b"older", None).unwrap();
        export(&writer, now)
    }

    #[test]
    fn end_of_a_key_during_a_checkpoint_uncovers_nothing() {
        for is_removed in [false, true] {
            let mut node = node(0);
            node.set_wall_clock(at(0), 1_000);
            node.set_key(at(5), Scope::Shared, b"a", b"newer", Some(GRACE)).unwrap();
            if is_removed {
                node.remove_key(at(5), Scope::Shared, b"a").unwrap();
            }
            let mut file = node.export_shared_changes(at(5));
            let next = node.export_shared_page(at(5), 0, &mut file).unwrap();
            let now = at(5) + GRACE;
            node.handle_timeout(now);
            file.extend(node.export_shared_changes(now));
            assert_eq!(node.export_shared_page(now, next, &mut file), None);

            let mut restarted = restored(&file, now);
            restarted.restore_shared_keys(now, &write_elsewhere(1, at(1)), Duration::ZERO).unwrap();
            assert_eq!(restarted.keys().get_shared(b"a"), None, "removed: {is_removed}");
        }
    }

    #[test]
    fn expiry_is_restored_although_the_tombstone_of_a_zombie_follows_it() {
        let mut node = node(0);
        node.set_wall_clock(at(0), 1_000);
        let mut log = node.export_shared_changes(at(0));
        node.set_key(at(5), Scope::Shared, b"a", b"newest", Some(Duration::from_secs(1))).unwrap();
        node.handle_timeout(at(6));
        node.restore_shared_keys(at(6), &write_elsewhere(1, at(1)), Duration::ZERO).unwrap();
        log.extend(node.export_shared_changes(at(6)));

        let mut restarted = restored(&log, at(6));
        restarted.restore_shared_keys(at(6), &write_elsewhere(2, at(2)), Duration::ZERO).unwrap();
        assert_eq!(restarted.keys().get_shared(b"a"), None);
    }

    #[test]
    fn removed_keys_do_not_count_towards_a_lowered_limit() {
        let mut writer = node(0);
        let mut log = writer.export_shared_changes(at(0));
        for key in 0..100 {
            writer.set_key(at(0), Scope::Shared, &[key], b"", None).unwrap();
        }
        for key in 0..90 {
            writer.remove_key(at(0), Scope::Shared, &[key]).unwrap();
        }
        log.extend(writer.export_shared_changes(at(0)));

        let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1_u32);
        let config = Config::lan().with(|config| config.keys.max = 20);
        let mut restarted = Node::new(at(0), local, config, [1; 32]).unwrap();
        restarted.restore_shared_keys(at(0), &log, Duration::ZERO).unwrap();
        assert_eq!((restarted.keys().iter().count(), restarted.keys().restore_limit()), (10, None));
    }

    #[test]
    fn learned_history_is_logged_once() {
        let mut remover = node(1);
        remover.set_key(at(0), Scope::Shared, b"a", b"", None).unwrap();
        let with_key = export(&remover, at(0));
        remover.remove_key(at(1), Scope::Shared, b"a").unwrap();
        let later = at(1) + GRACE;
        remover.handle_timeout(later);
        let history = export(&remover, later);

        let mut learner = node(2);
        let mut log = learner.export_shared_changes(later);
        learner.restore_shared_keys(later, &history, Duration::ZERO).unwrap();
        log.extend(learner.export_shared_changes(later));
        learner.restore_shared_keys(later, &history, Duration::ZERO).unwrap();
        assert_eq!(learner.keys().unexported_bytes(), 0);

        let mut restarted = restored(&log, later);
        restarted.restore_shared_keys(later, &with_key, Duration::ZERO).unwrap();
        assert_eq!(restarted.keys().get_shared(b"a"), None);
    }

    proptest! {
        #[test]
        fn export_and_log_restore_the_store_and_its_history(
            steps in prop::collection::vec((0..4_u8, 0..4_u8, 0..400_u64), 0..40),
            export_at in 0..40_usize,
            page_gap in 0..5_usize,
        ) {
            let mut stranger = node(1);
            for key in 0..4 {
                stranger.set_key(at(0), Scope::Shared, &[key], b"older", None).unwrap();
            }
            let mut node = node(0);
            let mut now = at(0);
            node.set_wall_clock(now, 1_000);
            let mut bytes = node.export_shared_changes(now);
            let mut exports = Vec::new();
            let mut next_page = None;
            let write_page = |node: &mut Node<u32>, now, place, bytes: &mut Vec<u8>| {
                bytes.extend(node.export_shared_changes(now));
                node.export_shared_page(now, place, bytes)
            };
            for (index, (action, key, seconds)) in steps.into_iter().enumerate() {
                if index == export_at {
                    drop(node.export_shared_changes(now));
                    bytes.clear();
                    next_page = write_page(&mut node, now, 0, &mut bytes);
                }
                if let Some(place) = next_page.filter(|_| index >= export_at + page_gap) {
                    next_page = write_page(&mut node, now, place, &mut bytes);
                }
                let value = vec![index as u8];
                let ttl = Duration::from_secs(seconds + 1);
                match action {
                    0 => node.set_key(now, Scope::Shared, &[key], &value, None).unwrap(),
                    1 => node.set_key(now, Scope::Shared, &[key], &value, Some(ttl)).unwrap(),
                    2 => drop(node.remove_key(now, Scope::Shared, &[key]).unwrap()),
                    _ => now = now + Duration::from_secs(seconds),
                }
                node.handle_timeout(now);
                exports.push(export(&node, now));
            }
            while let Some(place) = next_page {
                next_page = write_page(&mut node, now, place, &mut bytes);
            }
            bytes.extend(node.export_shared_changes(now));

            let mut restored = restored(&bytes, now);
            prop_assert_eq!(restored.keys().fingerprint(), node.keys().fingerprint());
            for key in 0..4 {
                prop_assert_eq!(restored.keys().expires_at(None, &[key]), node.keys().expires_at(None, &[key]));
            }
            // Only the history keeps these exports from bringing back the keys that have gone since.
            for earlier in exports {
                restored.restore_shared_keys(now, &earlier, Duration::ZERO).unwrap();
                prop_assert_eq!(restored.keys().iter().count(), node.keys().iter().count());
            }
            // So it is with older writes that the node has never seen.
            for node in [&mut node, &mut restored] {
                node.restore_shared_keys(now, &export(&stranger, at(0)), Duration::ZERO).unwrap();
            }
            prop_assert_eq!(restored.keys().iter().count(), node.keys().iter().count());
        }
    }
}
