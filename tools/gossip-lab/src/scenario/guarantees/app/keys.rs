//! Writes keys, waits for barriers, and watches the store.

use std::time::Duration;

use gossip_tokio::keys::KeyChange;
use gossip_tokio::{CommandError, NodeId, Scope};

use super::{App, Job, payload, push};
use crate::scenario::guarantees::history::{Barrier, Effect, Key, Read, Write};
use crate::scenario::guarantees::plan::Writes;

/// A TTL that outlasts a run.
const LONG_TTL: Duration = Duration::from_hours(1);

/// Stamps count milliseconds and may be rounded up, so the wall clock does not order writes that are this close.
const TIE: Duration = Duration::from_millis(2);

/// The number of recent keys that get most rewrites and removals.
const HOT_KEYS: usize = 3;

fn prefix(load: usize) -> String {
    format!("k{load}/")
}

fn parse_key(owner: Option<NodeId>, load: usize, name: &[u8]) -> Key {
    let index = String::from_utf8_lossy(&name[prefix(load).len()..]).parse();
    Key { owner, load, index: index.expect("it is a number") }
}

impl App {
    pub(super) fn follow_keys(&self) {
        let loads = self.world.plan.loads.iter().enumerate();
        for (number, load) in loads.filter(|(_, load)| load.kind.is_write()) {
            let size = load.size;
            let mut watch = self.gossip.keys().watch(prefix(number));
            self.spawn(|app| async move {
                while let Some(change) = watch.next().await {
                    app.note_change(number, size, change);
                }
            });
        }
    }

    fn note_change(&self, load: usize, size: usize, change: KeyChange) {
        let (key, value) = match change {
            KeyChange::Set(set) => {
                let key = parse_key(set.owner, load, &set.key);
                let write = payload::decode(&set.value, |_| size);
                assert_eq!(self.history().writes[write].key, key, "a key has another's value");
                (key, Some(write))
            }
            KeyChange::Removed { owner, key } => (parse_key(owner, load, &key), None),
            _ => return,
        };
        self.record(|seen, at| seen.reads.push(Read { at, key, value }));
    }
}

impl Job {
    pub(super) async fn write(mut self, writes: Writes) {
        let owner = (writes.scope == Scope::Own).then(|| self.app.gossip.id());
        let mut created = Vec::new();
        let mut barrier = None;
        while self.is_due().await {
            let index = match writes.turnover {
                Some(turnover) => self.common_index(turnover),
                None => self.private_index(&mut created),
            };
            let key = Key { owner, load: self.number, index };
            let effect = self.effect(key, writes);
            let Some(write) = self.write_once(writes.scope, key, effect) else { continue };
            if barrier.is_none_or(|it: usize| self.app.history().barriers[it].passed.is_some()) {
                barrier = Some(self.begin_barrier(write));
            }
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    /// Picks a key that all writers use for a while. It then retires, so the end of the run shows which write has won.
    fn common_index(&mut self, turnover: Duration) -> usize {
        self.app.now().div_duration_f64(turnover) as usize + self.below(HOT_KEYS)
    }

    /// Picks a new key in six of ten operations, and otherwise one that this process has created.
    fn private_index(&mut self, created: &mut Vec<usize>) -> usize {
        if created.is_empty() || self.below(10) < 6 {
            let index = self.app.history().writes.len();
            created.push(index);
            return index;
        }
        let candidates = if self.below(2) == 0 { HOT_KEYS } else { created.len() };
        let age = self.below(candidates.min(created.len()));
        created[created.len() - 1 - age]
    }

    /// Removes one in three of the keys that exist. A TTL is mixed with a long one and with none.
    fn effect(&mut self, key: Key, writes: Writes) -> Effect {
        let keys = self.app.gossip.keys();
        let value = match key.owner {
            Some(owner) => keys.get(&owner, name(key)),
            None => keys.get_shared(name(key)),
        };
        if value.is_some() && self.below(3) == 0 {
            return Effect::Remove;
        }
        let ttl = writes.ttl.and_then(|short| {
            let ttls = [None, Some(LONG_TTL), Some(short), Some(short)];
            ttls[self.below(ttls.len())]
        });
        Effect::Set { ttl }
    }

    /// Returns the number of the write, unless it would tie with another or a limit is reached.
    fn write_once(&self, scope: Scope, key: Key, effect: Effect) -> Option<usize> {
        let App { gossip, process, .. } = &self.app;
        let at = self.app.now();
        let writes = &mut self.app.history().writes;
        let mut recent = writes.iter().rev().take_while(|it| at <= it.at + TIE);
        if recent.any(|it| it.key == key && it.process != *process) {
            return None;
        }
        let value = || payload::encode(writes.len(), self.load.size);
        let result = match effect {
            Effect::Set { ttl: None } => gossip.keys().set(scope, name(key), value()),
            Effect::Set { ttl: Some(ttl) } => gossip.keys().set_for(scope, name(key), value(), ttl),
            Effect::Remove => match gossip.keys().remove(scope, name(key)) {
                // The key has just expired.
                Ok(false) => return None,
                result => result.map(drop),
            },
        };
        if result == Err(CommandError::StoreFull) {
            return None;
        }
        result.expect("the write is valid");
        Some(push(writes, Write { process: *process, at, key, effect }))
    }

    fn begin_barrier(&self, write: usize) -> usize {
        let number = push(&mut self.app.history().barriers, Barrier { write, passed: None });
        let settled = self.app.gossip.keys().settled();
        self.app.spawn(|app| async move {
            if settled.await {
                app.history().barriers[number].passed = Some(app.now());
            }
        });
        number
    }
}

fn name(key: Key) -> String {
    format!("{}{}", prefix(key.load), key.index)
}
