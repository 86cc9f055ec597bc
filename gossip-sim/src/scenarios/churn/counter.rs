//! The application of each member: while it is busy, it writes faster than its values spread.

use std::time::Duration;

use gossip_core::{Event, Instant, Scope};

use crate::{App, Cx};

const INTERVAL: Duration = Duration::from_millis(500);

/// The node-owned keys, which it writes in every round.
const KEYS: [&str; 4] = ["count/0", "count/1", "count/2", "count/3"];

/// Number of rounds between two writes of its shared key.
const SHARED_EVERY: u64 = 10;

#[derive(Default)]
pub(super) struct Counter {
    rounds: u64,
    /// The time of the next writes, while it is busy.
    pub(super) next: Option<Instant>,
}

impl Counter {
    /// Writes a key twice, so other members never see the first version.
    fn write(&self, cx: &mut Cx<'_>, scope: Scope, key: &str) {
        for count in [2 * self.rounds, 2 * self.rounds + 1] {
            let written = cx.set_key(scope, key.as_bytes(), count.to_string().as_bytes(), None);
            assert_eq!(written, Ok(()), "node {}", cx.index());
        }
    }
}

impl App for Counter {
    fn on_event(&mut self, _cx: &mut Cx<'_>, _event: &Event<u32>) {}

    fn on_timeout(&mut self, cx: &mut Cx<'_>) {
        self.next = Some(cx.now() + INTERVAL);
        self.rounds += 1;
        for key in KEYS {
            self.write(cx, Scope::Own, key);
        }
        if self.rounds.is_multiple_of(SHARED_EVERY) {
            self.write(cx, Scope::Shared, &format!("total/{}", cx.index()));
        }
    }

    fn due(&self) -> Option<Instant> {
        self.next
    }
}
