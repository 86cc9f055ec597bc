//! Writes shared keys, waits for barriers, and watches the store.

use gossip_tokio::keys::KeyChange;
use gossip_tokio::{CommandError, Scope};

use super::{App, Job, payload, push};
use crate::scenario::guarantees::history::{Arrival, Barrier, Write};
use crate::scenario::guarantees::plan::LoadKind;

const PREFIX: &str = "k";

impl App {
    pub(super) fn follow_keys(&self) {
        let loads = &self.world.plan.loads;
        let Some(size) = loads.iter().find(|it| it.kind == LoadKind::Write).map(|it| it.size)
        else {
            return;
        };
        let mut watch = self.gossip.keys().watch(PREFIX);
        self.spawn(|app| async move {
            while let Some(change) = watch.next().await {
                let operation = match change {
                    KeyChange::Set(set) => payload::decode(&set.value, |_| size),
                    KeyChange::Removed { key, .. } => app.removal_of(&key),
                    _ => continue,
                };
                app.record(|seen, at| seen.writes.push(Arrival { at, operation }));
            }
        });
    }

    fn removal_of(&self, key: &[u8]) -> usize {
        let key: usize =
            String::from_utf8_lossy(&key[PREFIX.len()..]).parse().expect("it is a number");
        let removal = self.history().writes.iter().rposition(|it| it.is_removal && it.key == key);
        removal.expect("a key that nobody removed has disappeared")
    }
}

impl Job {
    /// Creates a key in seven of ten operations, rewrites one in two, and removes one in the last.
    pub(super) async fn write(mut self) {
        // The latest write of each key that exists.
        let mut latest: Vec<usize> = Vec::new();
        let mut barrier = None;
        while self.is_due().await {
            let choice = self.random.below(10);
            let mut index = None;
            if choice < 3 && !latest.is_empty() {
                index = Some(self.random.below(latest.len() as u64) as usize);
            }
            let is_removal = index.is_some() && choice == 0;
            let Some(write) = self.write_once(index.map(|it| latest[it]), is_removal) else {
                continue;
            };
            if let Some(index) = index {
                latest.swap_remove(index);
            }
            if !is_removal {
                latest.push(write);
            }
            if barrier.is_none_or(|it: usize| self.app.history().barriers[it].passed.is_some()) {
                barrier = Some(self.begin_barrier(write));
            }
        }
    }

    /// Returns the number of the write, unless the member's quota is used up.
    fn write_once(&self, previous: Option<usize>, is_removal: bool) -> Option<usize> {
        let App { gossip, process, .. } = &self.app;
        let writes = &mut self.app.history().writes;
        let number = writes.len();
        let key = previous.map_or(number, |previous| writes[previous].key);
        let name = format!("{PREFIX}{key}");
        let result = if is_removal {
            gossip.keys().remove(Scope::Shared, name).map(drop)
        } else {
            gossip.keys().set(Scope::Shared, name, payload::encode(number, self.load.size))
        };
        if result == Err(CommandError::StoreFull) {
            return None;
        }
        result.expect("the write is valid");
        let write = Write { process: *process, at: self.app.now(), key, previous, is_removal };
        Some(push(writes, write))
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
