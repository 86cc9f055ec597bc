//! Tracks which keys have changed since each watcher last read them.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;

use gossip_core::{KeyEvent, NodeId, Readiness, Status, Value};

use crate::Node;

/// A copy of an entry in the key-value store.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyValue {
    /// The owner, or `None` for a shared key.
    pub owner: Option<NodeId>,
    /// The key.
    pub key: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
    /// The version, which increases with each write. For a node-owned key, versions are comparable only within one
    /// generation of the owner.
    pub version: u64,
    /// The owner's status, or `None` for a shared key. A dead owner's keys remain until it is forgotten.
    pub owner_status: Option<Status>,
}

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyValue")
            .field("owner", &self.owner)
            .field("key", &format_args!("b\"{}\"", self.key.escape_ascii()))
            .field("value", &format_args!("b\"{}\"", self.value.escape_ascii()))
            .field("version", &self.version)
            .field("owner_status", &self.owner_status)
            .finish()
    }
}

impl From<Value<'_>> for KeyValue {
    fn from(value: Value<'_>) -> Self {
        let Value { owner, key, value, version, owner_status, .. } = value;
        Self { owner, key: key.to_vec(), value: value.to_vec(), version, owner_status }
    }
}

/// An item yielded by [`KeyWatch`](crate::keys::KeyWatch).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyChange {
    /// A key was set, or already existed when the watch was created.
    Set(KeyValue),
    /// The node is [ready](crate::Readiness), and all keys that existed so far have been yielded. This is yielded once.
    Ready,
    /// A key that this watch has reported was removed or has expired.
    Removed {
        /// The owner, or `None` for a shared key.
        owner: Option<NodeId>,
        /// The key.
        key: Vec<u8>,
    },
}

/// Formats the change as one line, such as `key service/web of 2f02fd80 is 10.0.0.1:80`.
impl Display for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (owner, key) = match self {
            Self::Set(set) => (&set.owner, &set.key),
            Self::Ready => return f.write_str("all existing keys are listed"),
            Self::Removed { owner, key } => (owner, key),
        };
        match owner {
            Some(owner) => write!(f, "key {} of {owner:.8} ", key.escape_ascii())?,
            None => write!(f, "shared key {} ", key.escape_ascii())?,
        }
        match self {
            Self::Set(set) => write!(f, "is {}", set.value.escape_ascii()),
            _ => f.write_str("was removed"),
        }
    }
}

/// The owner of a key, if it has one, and the key.
type KeyId = (Option<NodeId>, Arc<[u8]>);

/// A key that a watcher has seen, or will see.
struct KeyState {
    /// Its place in the queue, if it is dirty.
    ticket: Option<u64>,
    /// Whether the watcher knows a value.
    is_known: bool,
}

/// One watcher's dirty keys, oldest first. A key that is removed before the watcher sees it is dropped, so the size is
/// bounded by twice the store's peak number of keys.
#[derive(Default)]
struct Watcher {
    prefix: Vec<u8>,
    seen: BTreeMap<KeyId, KeyState>,
    dirty: BTreeMap<u64, KeyId>,
    next: u64,
    /// The first ticket after the initial keys, until [`KeyChange::Ready`] is yielded.
    ready: Option<u64>,
    /// Whether the initial keys go on until the node is ready.
    awaits_readiness: bool,
}

impl Watcher {
    fn new(node: &Node, prefix: Vec<u8>, allows_stale: bool) -> Self {
        let awaits_readiness = !allows_stale && node.readiness() != Readiness::Ready;
        let mut watcher = Self { prefix, awaits_readiness, ..Self::default() };
        watcher.mark_present(node);
        watcher.ready = (!awaits_readiness).then_some(watcher.next);
        watcher
    }

    /// Marks a key as dirty if it matches the prefix.
    fn mark(&mut self, node: &Node, owner: Option<NodeId>, key: &[u8]) {
        if key.starts_with(&self.prefix) {
            self.mark_name((owner, key.into()), find(node, owner, key).is_some());
        }
    }

    fn mark_name(&mut self, name: KeyId, is_present: bool) {
        match self.seen.get_mut(&name) {
            Some(&mut KeyState { ticket: Some(ticket), is_known: false }) if !is_present => {
                self.dirty.remove(&ticket);
                self.seen.remove(&name);
                return;
            }
            Some(KeyState { ticket: Some(_), .. }) => return,
            Some(seen) => seen.ticket = Some(self.next),
            None if is_present => {
                let seen = KeyState { ticket: Some(self.next), is_known: false };
                self.seen.insert(name.clone(), seen);
            }
            None => return,
        }
        self.dirty.insert(self.next, name);
        self.next += 1;
    }

    /// Marks all matching keys in the store as dirty.
    fn mark_present(&mut self, node: &Node) {
        for value in node.keys().with_prefix(&self.prefix.clone()) {
            self.mark_name((value.owner, value.key.into()), true);
        }
    }

    /// Marks the keys that the watcher has seen, of this owner or of all.
    fn mark_seen(&mut self, node: &Node, owner: Option<NodeId>) {
        let is_of = |name: &&KeyId| owner.is_none() || name.0 == owner;
        let names: Vec<KeyId> = self.seen.keys().filter(is_of).cloned().collect();
        for name in names {
            let is_present = find(node, name.0, &name.1).is_some();
            self.mark_name(name, is_present);
        }
    }

    /// Takes the next change, with the key's current value.
    fn pop(&mut self, node: &Node) -> Option<KeyChange> {
        if self.awaits_readiness && node.readiness() == Readiness::Ready {
            self.awaits_readiness = false;
            self.ready = Some(self.next);
        }
        loop {
            let next = self.dirty.first_key_value().map_or(self.next, |(&ticket, _)| ticket);
            if self.ready.take_if(|ready| *ready <= next).is_some() {
                return Some(KeyChange::Ready);
            }
            let (_, name) = self.dirty.pop_first()?;
            let owner = name.0;
            let key = &name.1;
            if let Some(value) = find(node, owner, key) {
                let change = KeyChange::Set(value.into());
                self.seen.insert(name, KeyState { ticket: None, is_known: true });
                return Some(change);
            }
            if self.seen.remove(&name).is_some_and(|seen| seen.is_known) {
                return Some(KeyChange::Removed { owner, key: key.to_vec() });
            }
        }
    }
}

fn find<'a>(node: &'a Node, owner: Option<NodeId>, key: &[u8]) -> Option<Value<'a>> {
    match owner {
        Some(owner) => node.keys().get(&owner, key),
        None => node.keys().get_shared(key),
    }
}

/// The watchers of keys, by number.
#[derive(Default)]
pub(crate) struct KeyWatchers {
    watchers: BTreeMap<u64, Watcher>,
    next: u64,
}

impl KeyWatchers {
    pub(crate) fn subscribe(&mut self, node: &Node, prefix: Vec<u8>, allows_stale: bool) -> u64 {
        let number = self.next;
        self.next += 1;
        self.watchers.insert(number, Watcher::new(node, prefix, allows_stale));
        number
    }

    pub(crate) fn unsubscribe(&mut self, number: u64) {
        self.watchers.remove(&number);
    }

    pub(crate) fn handle_event(&mut self, node: &Node, event: &KeyEvent) {
        for watcher in self.watchers.values_mut() {
            match event {
                KeyEvent::Changed { owner, key } | KeyEvent::Removed { owner, key } => {
                    watcher.mark(node, *owner, key);
                }
                KeyEvent::Voided { owner } => watcher.mark_seen(node, Some(*owner)),
                _ => {}
            }
        }
    }

    /// Marks every key as dirty, because the node has lost events.
    pub(crate) fn lost(&mut self, node: &Node) {
        for watcher in self.watchers.values_mut() {
            watcher.mark_seen(node, None);
            watcher.mark_present(node);
        }
    }

    /// Takes the next change of a watcher.
    pub(crate) fn pop(&mut self, number: u64, node: &Node) -> Option<KeyChange> {
        self.watchers.get_mut(&number)?.pop(node)
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Event, Instant, Local, Scope};
    use proptest::prelude::*;

    use super::*;

    const NOW: Instant = Instant::ORIGIN;

    /// A node and one watcher of its keys.
    struct Watched {
        node: Node,
        watchers: KeyWatchers,
        number: u64,
    }

    impl Watched {
        fn new(keys: &[&str]) -> Self {
            let address = "10.0.0.1:1".parse().unwrap();
            let local = Local::new(NodeId::from_u128(1), Epoch::default(), address);
            let config = Config::lan().with(|config| config.queues.max_events = 16);
            let mut node = Node::new(NOW, local, config, [0; 32]).unwrap();
            for key in keys {
                node.set_key(NOW, Scope::Shared, key.as_bytes(), b"first", None).unwrap();
            }
            while node.poll_event().is_some() {}
            let mut watchers = KeyWatchers::default();
            let number = watchers.subscribe(&node, b"a/".to_vec(), true);
            Self { node, watchers, number }
        }

        fn set(&mut self, scope: Scope, key: &str, value: &[u8]) {
            self.node.set_key(NOW, scope, key.as_bytes(), value, None).unwrap();
            self.drain_events();
        }

        fn remove(&mut self, scope: Scope, key: &str) {
            self.node.remove_key(NOW, scope, key.as_bytes()).unwrap();
            self.drain_events();
        }

        fn drain_events(&mut self) {
            while let Some(event) = self.node.poll_event() {
                match event {
                    Event::Key(event) => self.watchers.handle_event(&self.node, &event),
                    Event::Lagged { .. } => self.watchers.lost(&self.node),
                    other => panic!("{other:?}"),
                }
            }
        }

        fn pop(&mut self) -> Option<KeyChange> {
            self.watchers.pop(self.number, &self.node)
        }

        /// Takes all changes, as text.
        fn drain(&mut self) -> Vec<String> {
            std::iter::from_fn(|| self.pop()).map(text).collect()
        }

        fn watcher(&self) -> &Watcher {
            &self.watchers.watchers[&self.number]
        }
    }

    fn text(change: KeyChange) -> String {
        match change {
            KeyChange::Set(KeyValue { key, value, .. }) => {
                format!("{}={}", key.escape_ascii(), value.escape_ascii())
            }
            KeyChange::Ready => "ready".into(),
            KeyChange::Removed { key, .. } => format!("{} gone", key.escape_ascii()),
        }
    }

    #[test]
    fn watcher_sees_snapshot_then_changes() {
        let mut watched = Watched::new(&["a/1", "b/1"]);
        assert_eq!(watched.drain(), ["a/1=first", "ready"]);
        watched.set(Scope::Shared, "a/1", b"second");
        watched.set(Scope::Shared, "b/1", b"second");
        watched.set(Scope::Own, "a/1", b"own");
        watched.set(Scope::Shared, "a/1", b"third");
        assert_eq!(watched.drain(), ["a/1=third", "a/1=own"]);
        watched.remove(Scope::Shared, "a/1");
        assert_eq!(watched.drain(), ["a/1 gone"]);
        assert_eq!(watched.watcher().seen.len(), 1);
    }

    #[test]
    fn ready_waits_for_no_later_key() {
        let mut watched = Watched::new(&["a/1", "a/2"]);
        watched.set(Scope::Shared, "a/3", b"late");
        watched.remove(Scope::Shared, "a/1");
        watched.set(Scope::Shared, "a/2", b"second");
        assert_eq!(watched.drain(), ["a/2=second", "ready", "a/3=late"]);
        let mut watched = Watched::new(&[]);
        assert_eq!(watched.drain(), ["ready"]);
    }

    #[test]
    fn key_removed_before_it_is_read_is_not_reported() {
        let mut watched = Watched::new(&[]);
        for number in 0..100 {
            watched.set(Scope::Own, &format!("a/{number}"), b"1");
            watched.remove(Scope::Own, &format!("a/{number}"));
        }
        assert!(watched.watcher().dirty.is_empty());
        assert_eq!(watched.drain(), ["ready"]);
        assert!(watched.watcher().seen.is_empty());
    }

    #[test]
    fn lost_events_mark_all_keys() {
        let mut watched = Watched::new(&["a/gone", "a/kept"]);
        assert_eq!(watched.drain().len(), 3);
        watched.node.remove_key(NOW, Scope::Shared, b"a/gone").unwrap();
        for number in 0..40 {
            let key = format!("a/{number:02}");
            watched.node.set_key(NOW, Scope::Own, key.as_bytes(), b"1", None).unwrap();
        }
        watched.drain_events();
        let changes = watched.drain();
        assert_eq!(changes.len(), 42, "{changes:?}");
        assert!(changes.iter().any(|change| change == "a/gone gone"));
    }

    #[test]
    fn voided_owner_removes_each_of_its_keys() {
        let mut watched = Watched::new(&["a/shared"]);
        watched.set(Scope::Own, "a/own", b"1");
        assert_eq!(watched.drain().len(), 3);
        let owner = watched.node.local().id();
        watched.node.remove_key(NOW, Scope::Own, b"a/own").unwrap();
        while watched.node.poll_event().is_some() {}
        watched.watchers.handle_event(&watched.node, &KeyEvent::Voided { owner });
        assert_eq!(watched.drain(), ["a/own gone"]);
    }

    #[test]
    fn unsubscribed_watcher_is_dropped() {
        let mut watched = Watched::new(&["a/1"]);
        watched.watchers.unsubscribe(watched.number);
        assert_eq!(watched.drain(), [""; 0]);
    }

    proptest! {
        #[test]
        fn watcher_ends_with_the_last_values(
            steps in prop::collection::vec((0_u8..4, 0_u8..6, any::<u8>()), 0..200),
        ) {
            let mut watched = Watched::new(&["a/0", "a/1"]);
            let mut view = BTreeMap::new();
            let mut apply = |change: KeyChange| match change {
                KeyChange::Set(KeyValue { key, value, version, .. }) => {
                    let before = view.insert(key, (version, value));
                    assert!(before.is_none_or(|before| before.0 <= version), "it went back");
                }
                KeyChange::Removed { key, .. } => {
                    assert!(view.remove(&key).is_some(), "the key was never reported as set");
                }
                KeyChange::Ready => {}
            };
            for (step, key, value) in steps {
                let key = format!("a/{key}");
                match step {
                    0 | 1 => watched.set(Scope::Shared, &key, &[value]),
                    2 => watched.remove(Scope::Shared, &key),
                    _ => watched.pop().into_iter().for_each(&mut apply),
                }
                prop_assert!(watched.watcher().dirty.len() <= 2 * 6);
            }
            while let Some(change) = watched.pop() {
                apply(change);
            }
            // A write of the same value raises the version without a change.
            let view = view.iter().map(|(key, (_, value))| (&key[..], &value[..]));
            let held = watched.node.keys().iter().map(|held| (held.key, held.value));
            prop_assert_eq!(BTreeMap::from_iter(view), BTreeMap::from_iter(held));
        }
    }

    #[test]
    fn change_is_displayed_on_one_line() {
        let (owner, key) = (Some(NodeId::from_u128(7 << 96)), b"service/web".to_vec());
        let value = b"10.0.0.1:80".to_vec();
        let value = KeyValue { owner, key: key.clone(), value, version: 1, owner_status: None };
        let lines = [
            (KeyChange::Set(value), "key service/web of 00000007 is 10.0.0.1:80"),
            (
                KeyChange::Removed { owner, key: key.clone() },
                "key service/web of 00000007 was removed",
            ),
            (KeyChange::Removed { owner: None, key }, "shared key service/web was removed"),
            (KeyChange::Ready, "all existing keys are listed"),
        ];
        for (change, line) in lines {
            assert_eq!(change.to_string(), line);
        }
    }

    #[test]
    fn debug_shows_byte_strings() {
        let (key, value) = (b"mode".to_vec(), b"on\xff".to_vec());
        let entry = KeyValue { owner: None, key, value, version: 1, owner_status: None };
        assert!(format!("{entry:?}").contains(r#"key: b"mode", value: b"on\xff","#));
    }
}
