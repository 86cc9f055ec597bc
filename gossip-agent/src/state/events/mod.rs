//! The agent's event history, and the delivery of new events to readers and handlers.

mod dispatcher;
mod names;
mod turn;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use tokio::sync::broadcast::{self, Receiver};

use self::dispatcher::Dispatcher;
pub(crate) use self::dispatcher::{Delivery, Subscriber};
pub(crate) use self::turn::{Turn, Turns};
use crate::api_types::{Event, HISTORY_LEN, Member};
use crate::util::lock;

/// Number of events that a slow reader may lag behind. All readers share them.
const READER_QUEUE: usize = 1_024;

/// The kinds of events after which a member is no longer live.
const DEPARTURES: [&str; 2] = ["member-failed", "member-left"];

/// Maximum time that the [`Dispatcher`] holds an event back.
const MAX_HOLD: Duration = Duration::from_secs(60);

/// The events of an agent.
pub(crate) struct Events(Arc<Mutex<State>>);

struct State {
    past: VecDeque<Arc<Event>>,
    /// The channel to all readers, until the node stops.
    readers: Option<broadcast::Sender<Arc<Event>>>,
    filtered: Vec<FilteredReader>,
    handlers: Dispatcher,
}

/// The channel to a filtered reader. Events that it does not want use no queue capacity.
struct FilteredReader {
    is_wanted: Box<dyn Fn(&Event) -> bool + Send>,
    sender: broadcast::Sender<Arc<Event>>,
}

impl Events {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            past: VecDeque::with_capacity(HISTORY_LEN),
            readers: Some(broadcast::Sender::new(READER_QUEUE)),
            filtered: Vec::new(),
            handlers: Dispatcher::default(),
        })))
    }

    /// Returns the last events, the oldest first, and a subscription to all that follow them.
    pub(crate) fn subscribe(&self, last: usize) -> (Vec<Arc<Event>>, Receiver<Arc<Event>>) {
        let state = lock(&self.0);
        let skipped = state.past.len().saturating_sub(last);
        let past = state.past.iter().skip(skipped).cloned().collect();
        let receiver = match &state.readers {
            Some(readers) => readers.subscribe(),
            // The node has stopped, so the reader gets a closed channel.
            None => broadcast::channel(1).1,
        };
        (past, receiver)
    }

    /// Subscribes to future events that match a filter, including events about this node. Allocates the queue up front.
    pub(crate) fn subscribe_filtered(
        &self,
        capacity: usize,
        is_wanted: impl Fn(&Event) -> bool + Send + 'static,
    ) -> Receiver<Arc<Event>> {
        let (sender, events) = broadcast::channel(capacity);
        let mut state = lock(&self.0);
        if state.readers.is_some() {
            state.filtered.push(FilteredReader { is_wanted: Box::new(is_wanted), sender });
        }
        events
    }

    /// Subscribes a handler to future events, including events about this node.
    pub(crate) fn subscribe_handler(&self, handler: Subscriber) {
        let mut state = lock(&self.0);
        if state.readers.is_some() {
            state.handlers.subscribers.push(handler);
        }
    }

    /// Publishes an event. Unfiltered readers receive no event about the local node except `member-updated`.
    pub(crate) fn publish(&self, event: Event) {
        let event = Arc::new(event);
        let mut state = lock(&self.0);
        state.filtered.retain(|reader| reader.sender.receiver_count() > 0);
        for reader in state.filtered.iter().filter(|it| (it.is_wanted)(&event)) {
            // The reader may have been dropped.
            let _ = reader.sender.send(Arc::clone(&event));
        }
        if state.handlers.push(&event) {
            let state = Arc::clone(&self.0);
            let event = Arc::clone(&event);
            tokio::spawn(async move {
                tokio::time::sleep(MAX_HOLD).await;
                lock(&state).handlers.release(&event);
            });
        }
        if event.is_about_self() && event.kind != "member-updated" {
            return;
        }
        if state.past.len() == HISTORY_LEN {
            // Key events can be frequent, and must not push a member failure out of the history.
            let oldest_key = state.past.iter().position(|event| event.kind == "key");
            state.past.remove(oldest_key.unwrap_or(0));
        }
        state.past.push_back(Arc::clone(&event));
        if let Some(readers) = &state.readers {
            // Sending fails only if there are no readers.
            let _ = readers.send(event);
        }
    }

    /// Ends the subscriptions after the last event.
    pub(crate) fn end(&self) {
        let mut state = lock(&self.0);
        state.readers = None;
        state.filtered.clear();
        state.handlers.end();
    }
}

impl Event {
    /// Returns the member that the event is about, even if it is forgotten.
    pub(crate) fn subject(&self) -> Option<&Member> {
        self.member.as_ref().or(self.forgotten.as_ref())
    }
}

/// Creates an event with the current time.
pub(crate) fn event(kind: &str, text: String) -> Event {
    let since = UNIX_EPOCH.elapsed().unwrap_or_default();
    let time = since.as_millis() as u64;
    Event { time, kind: kind.into(), text, ..Event::default() }
}

#[cfg(test)]
mod tests {
    use tokio::sync::broadcast::error::TryRecvError;

    use super::*;

    #[test]
    fn reader_gets_history_and_later_events() {
        let events = Events::new();
        let texts = |events: Vec<Arc<Event>>| {
            events.iter().map(|event| event.text.clone()).collect::<Vec<_>>()
        };
        for number in 0..HISTORY_LEN + 5 {
            events.publish(event("other", number.to_string()));
        }
        assert_eq!(events.subscribe(HISTORY_LEN).0.len(), HISTORY_LEN);
        let (past, mut next) = events.subscribe(2);
        assert_eq!(texts(past), ["103", "104"]);
        events.publish(event("other", "105".into()));
        assert_eq!(next.try_recv().unwrap().text, "105");
        events.end();
        assert_eq!(next.try_recv(), Err(TryRecvError::Closed));
        assert_eq!(texts(events.subscribe(1).0), ["105"]);
        for number in 0..2 * HISTORY_LEN {
            events.publish(event("key", number.to_string()));
        }
        let (past, _) = events.subscribe(HISTORY_LEN);
        assert_eq!(
            [&past[0].text, &past[HISTORY_LEN - 2].text, &past[HISTORY_LEN - 1].text],
            ["7", "105", "199"]
        );
    }

    #[test]
    fn filtered_out_events_use_no_capacity() {
        let events = Events::new();
        let mut warnings = events.subscribe_filtered(2, |event| event.kind == "warning");
        events.publish(event("warning", "first".into()));
        for _ in 0..3 {
            events.publish(event("key", String::new()));
        }
        events.publish(event("warning", "last".into()));
        events.end();
        for text in ["first", "last"] {
            assert_eq!(warnings.try_recv().unwrap().text, text);
        }
        assert_eq!(warnings.try_recv(), Err(TryRecvError::Closed));
    }
}
