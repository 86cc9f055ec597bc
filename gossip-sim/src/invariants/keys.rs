//! The invariants of replicated keys, checked at every event.

use std::collections::{BTreeMap, HashMap, HashSet};

use gossip_core::{Event, KeyEvent, Node, NodeId, Status};
use twox_hash::XxHash3_64;

use crate::invariants::Violation;

/// The owner of a key, if it has one, and the key.
type KeyId = (Option<NodeId>, Box<[u8]>);

/// A key according to an observer's events.
#[derive(Default)]
struct KeyHistory {
    /// The visible version, or `None` after a removal.
    version: Option<u64>,
    /// A hash of each version seen so far. It covers the value, because concurrent writers can choose equal versions.
    hashes: HashSet<u64>,
}

/// The keys that all observers reported.
#[derive(Default)]
pub(crate) struct KeyChecks {
    observers: BTreeMap<usize, HashMap<KeyId, KeyHistory>>,
    /// The observers that have reported an owner above its quota, with that owner.
    evicting: HashSet<(usize, NodeId)>,
}

impl KeyChecks {
    /// Resets an observer that begins a new generation, or has incomplete events.
    pub(crate) fn reset(&mut self, observer: usize) {
        self.observers.remove(&observer);
    }

    /// Checks an event of an observer against its node.
    pub(crate) fn check_event(
        &mut self,
        observer: usize,
        node: &Node<u32>,
        event: &Event<u32>,
    ) -> Result<(), Violation> {
        let seen = self.observers.entry(observer).or_default();
        match event {
            Event::Key(KeyEvent::Changed { owner, key }) => {
                return check_change(seen, node, (*owner, key.clone()));
            }
            Event::Key(KeyEvent::Refused {
                owner: Some(owner),
                setting: "keys.max_per_member",
                ..
            }) => {
                self.evicting.insert((observer, *owner));
            }
            // An evicted key returns once it fits.
            Event::Key(KeyEvent::Removed { owner: Some(owner), key })
                if self.evicting.contains(&(observer, *owner)) =>
            {
                seen.remove(&(Some(*owner), key.clone()));
            }
            Event::Key(KeyEvent::Removed { owner, key }) => {
                seen.entry((*owner, key.clone())).or_default().version = None;
            }
            Event::Key(KeyEvent::Voided { owner }) => {
                seen.retain(|name, _| name.0 != Some(*owner));
                self.evicting.remove(&(observer, *owner));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Checks that a key never reverts to an earlier version, and that no replaced, removed or expired version returns.
fn check_change(
    seen: &mut HashMap<KeyId, KeyHistory>,
    node: &Node<u32>,
    name: KeyId,
) -> Result<(), Violation> {
    let value = match &name {
        (Some(owner), key) => node.keys().get(owner, key),
        (None, key) => node.keys().get_shared(key),
    };
    // The key was removed again, which the next event reports.
    let Some(value) = value else { return Ok(()) };
    if name.0.is_some() && matches!(value.owner_status, None | Some(Status::Left)) {
        return Err(format!("key owned by {:?}, which is not a member", name.0));
    }
    let KeyHistory { version, hashes } = seen.entry(name).or_default();
    let before = version.replace(value.version);
    if before > Some(value.version) {
        return Err(format!("key reverted from version {before:?} to {value:?}"));
    }
    // As the seed of the hash, the version would cancel out against the bytes of a short value.
    let is_new = hashes.insert(XxHash3_64::oneshot(value.value) ^ value.version);
    if !is_new && before != Some(value.version) {
        return Err(format!("obsolete value reappeared: {value:?}"));
    }
    Ok(())
}

/// Checks the size of a node's store against its limits plus the 12.5% headroom for replicated keys. Takes constant
/// time, apart from counting the system keys, which have limits of their own.
pub(crate) fn check_limits(node: &Node<u32>) -> Result<(), Violation> {
    let keys = node.keys();
    let limits = &node.config().keys;
    let mut records = keys.records();
    let mut bytes = keys.bytes();
    if records > limits.max as usize || bytes > limits.max_bytes {
        for system in keys.with_prefix(b"gossip/").filter(|it| it.owner.is_some()) {
            records -= 1;
            bytes -= system.key.len() + system.value.len();
        }
    }
    // Tombstones do not count against the limits, and a node keeps up to `keys.max` of them.
    let tombstones = limits.max as usize;
    if records > with_headroom(limits.max as usize) + tombstones
        || bytes > with_headroom(limits.max_bytes) + tombstones * gossip_core::MAX_KEY
    {
        return Err(format!("store exceeds its limits: {records} keys, {bytes} bytes"));
    }
    Ok(())
}

fn with_headroom(limit: usize) -> usize {
    limit + limit / 8
}

/// Checks that a node's visible keys are within its limits, that it counts their bytes correctly, and that only members
/// own keys. Reads the whole store.
pub(crate) fn check_store(node: &Node<u32>) -> Result<(), Violation> {
    let keys = node.keys();
    let mut visible = 0;
    let mut bytes = 0;
    for value in keys.iter() {
        visible += 1;
        bytes += value.key.len() + value.value.len();
        if value.owner.is_some() && matches!(value.owner_status, None | Some(Status::Left)) {
            return Err(format!("key owned by a node that is not a member: {value:?}"));
        }
    }
    let limits = &node.config().keys;
    if visible > with_headroom(limits.max as usize) || bytes > with_headroom(limits.max_bytes) {
        return Err(format!("visible keys exceed the limits: {visible} keys, {bytes} bytes"));
    }
    // Tombstones and recently expired keys count as well.
    let hidden = keys.records() - visible;
    let counted = keys.bytes();
    if bytes > counted || hidden == 0 && bytes < counted {
        return Err(format!(
            "store counts {counted} bytes, but its {visible} visible keys have {bytes} ({hidden} hidden)"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Instant, Scope};

    use super::*;
    use crate::local;

    const NOW: Instant = Instant::ORIGIN;
    const KEY: &[u8] = b"key";

    /// Returns a node that has set its own key this many times.
    fn node(times: u8) -> Node<u32> {
        let mut node = Node::builder(local(0), Config::lan()).keys().build(NOW, [1; 32]).unwrap();
        for value in 0..times {
            node.set_key(NOW, Scope::Own, KEY, &[value], None).unwrap();
        }
        node
    }

    fn changed() -> Event<u32> {
        Event::Key(KeyEvent::Changed { owner: Some(local(0).id), key: KEY.into() })
    }

    fn removed() -> Event<u32> {
        Event::Key(KeyEvent::Removed { owner: Some(local(0).id), key: KEY.into() })
    }

    fn check(events: &[(u8, Event<u32>)]) -> Result<(), Violation> {
        let mut checks = KeyChecks::default();
        events.iter().try_for_each(|(times, event)| checks.check_event(3, &node(*times), event))
    }

    #[test]
    fn tombstones_in_a_full_store_are_no_violation() {
        let config = Config::lan().with(|config| {
            config.keys.max = 8;
            config.keys.max_bytes = 8;
        });
        let mut node = Node::builder(local(0), config).keys().build(NOW, [1; 32]).unwrap();
        for key in b'a'..=b'z' {
            node.set_key(NOW, Scope::Shared, &[key], b"", None).unwrap();
            assert_eq!(check_limits(&node), Ok(()));
            node.remove_key(NOW, Scope::Shared, &[key - 7]).unwrap();
        }
    }

    #[test]
    fn earlier_version_is_a_violation() {
        assert_eq!(check(&[(1, changed()), (2, changed()), (2, changed())]), Ok(()));
        assert!(check(&[(2, changed()), (1, changed())]).is_err());
    }

    #[test]
    fn removed_key_returns_only_in_a_version_that_is_new_to_the_observer() {
        let returns =
            |times| check(&[(1, changed()), (3, changed()), (3, removed()), (times, changed())]);
        assert!(returns(1).is_err() && returns(3).is_err());
        assert_eq!((returns(2), returns(4)), (Ok(()), Ok(())));
    }

    #[test]
    fn counter_with_short_values_is_no_violation() {
        let mut checks = KeyChecks::default();
        let mut node = node(0);
        for count in 0..1_000 {
            node.set_key(NOW, Scope::Own, KEY, count.to_string().as_bytes(), None).unwrap();
            assert_eq!(checks.check_event(3, &node, &changed()), Ok(()));
        }
    }

    #[test]
    fn new_generation_begins_at_any_version() {
        let voided = Event::Key(KeyEvent::Voided { owner: local(0).id });
        assert_eq!(check(&[(2, changed()), (0, voided), (1, changed())]), Ok(()));
    }

    #[test]
    fn valid_store_passes_the_size_checks() {
        let mut node = node(2);
        node.set_key(NOW, Scope::Shared, b"other", &[0; 100], None).unwrap();
        node.remove_key(NOW, Scope::Own, KEY).unwrap();
        assert_eq!((check_store(&node), check_limits(&node)), (Ok(()), Ok(())));
    }
}
