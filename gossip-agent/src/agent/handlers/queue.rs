//! The event queue of a handler. An event that waits for its [`Turn`] does not block the events of other members.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt, stream};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::unconstrained;
use tokio::time::sleep;

use crate::api_types::Event;
use crate::settings::handler::Handler;
use crate::state::events::{Delivery, Events, Subscriber, Turn, Turns};

/// Capacity of the queue. All members of a large cluster may join at the same time.
const CAPACITY: usize = 16_384;

/// Maximum time that an event waits for other handlers.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Replaces [`MAX_DELAY`] once the node has stopped, to leave time for a run before the handlers are killed.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(5);

/// Subscribes to the events that trigger a handler. A full queue drops the oldest, and passes their number to `on_lag`.
pub(super) fn subscribe<F: Fn(u64)>(
    events: &Events,
    handler: &Handler,
    on_lag: F,
) -> impl Stream<Item = Delivery> + use<F> {
    let (sender, receiver) = broadcast::channel(CAPACITY);
    let wanted = handler.clone();
    let is_wanted = Box::new(move |event: &Event| wanted.matches(event));
    events.subscribe_handler(Subscriber { is_serf: handler.is_serf, is_wanted, sender });
    stream::unfold((receiver, on_lag), |(mut receiver, on_lag)| async {
        loop {
            match receiver.recv().await {
                Ok(delivery) => return Some((delivery, (receiver, on_lag))),
                Err(RecvError::Lagged(lost)) => on_lag(lost),
                Err(RecvError::Closed) => return None,
            }
        }
    })
}

/// Yields each event when its turn comes, or when it has waited too long. The caller keeps its turns during the run.
pub(super) fn in_turn(
    deliveries: impl Stream<Item = Delivery>,
    stopped: impl Future<Output = ()>,
) -> impl Stream<Item = (Arc<Event>, [Turn; 2])> {
    let shutdown = stopped.then(|()| sleep(SHUTDOWN_DELAY)).shared();
    // Turns within this handler have no timeout, so even overdue events stay in order.
    let mut own_turns = Turns::default();
    let waits = deliveries.map(move |(event, turn)| {
        let own_turn = own_turns.next(event.subject());
        let shutdown = shutdown.clone();
        // Tokio's task budget would postpone an event that need not wait, and let others overtake it.
        unconstrained(async move {
            tokio::select! {
                _ = turn.clone() => {}
                () = sleep(MAX_DELAY) => {}
                () = shutdown => {}
            }
            own_turn.clone().await;
            (event, [turn, own_turn])
        })
    });
    waits.buffer_unordered(CAPACITY)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures_util::stream::BoxStream;
    use tokio::time::Instant;

    use super::*;
    use crate::api_types::Member;
    use crate::state::events::event;

    type Queue = BoxStream<'static, (Arc<Event>, [Turn; 2])>;

    fn queue(events: &Events, triggers: &str) -> Queue {
        let handler = format!("{triggers}=true").parse().unwrap();
        in_turn(subscribe(events, &handler, drop), pending()).boxed()
    }

    /// Publishes events such as `web up`, with a member and a kind.
    fn publish(events: &Events, texts: &[impl AsRef<str>]) {
        for text in texts.iter().map(AsRef::as_ref) {
            let (name, kind) = text.split_once(' ').unwrap();
            let member = Member { id: name.into(), name: name.into(), ..Member::default() };
            let event = event(&format!("member-{kind}"), text.into());
            events.publish(Event { member: Some(member), ..event });
        }
    }

    /// Asserts that the queue yields these events, and how long that takes.
    async fn expect(queue: &mut Queue, texts: &[impl AsRef<str>], delay: Duration) {
        let start = Instant::now();
        for text in texts {
            assert_eq!(queue.next().await.unwrap().0.text, text.as_ref());
        }
        assert_eq!(start.elapsed(), delay);
    }

    #[tokio::test(start_paused = true)]
    async fn single_handler_gets_all_events_in_order() {
        let events = Events::new();
        let mut all = queue(&events, "*");
        let texts = ["web up", "web failed", "db updated"].repeat(1_000);
        publish(&events, &texts);
        expect(&mut all, &texts, Duration::ZERO).await;
    }

    #[tokio::test(start_paused = true)]
    async fn each_rejoin_is_handled_after_its_own_departure() {
        let events = Events::new();
        let [mut up, mut left] = ["member-up", "member-left"].map(|kind| queue(&events, kind));
        let texts = |kind| Vec::from_iter((0..CAPACITY).map(|number| format!("{number} {kind}")));
        let (departures, returns) = (texts("left"), texts("up"));
        publish(&events, &departures);
        publish(&events, &returns);
        for (departure, join) in departures.iter().zip(&returns) {
            assert!(unconstrained(up.next()).now_or_never().is_none());
            expect(&mut left, &[departure], Duration::ZERO).await;
            expect(&mut up, &[join], Duration::ZERO).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_handler_delays_one_member_until_the_timeout() {
        let events = Events::new();
        let _hanging = queue(&events, "member-left");
        let mut other = queue(&events, "member-up,member-failed");
        let flaps = ["web up", "web failed"].repeat(100);
        publish(&events, &["web left"]);
        publish(&events, &flaps);
        publish(&events, &["db up"]);
        expect(&mut other, &["db up"], Duration::ZERO).await;
        expect(&mut other, &flaps, MAX_DELAY).await;
    }

    #[tokio::test(start_paused = true)]
    async fn removed_handler_delays_nothing() {
        let events = Events::new();
        let [removed, mut up] = ["member-left", "member-up"].map(|kind| queue(&events, kind));
        publish(&events, &["web left", "web up", "db up"]);
        expect(&mut up, &["db up"], Duration::ZERO).await;
        drop(removed);
        expect(&mut up, &["web up"], Duration::ZERO).await;
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_shortens_the_wait() {
        let events = Events::new();
        let _hanging = queue(&events, "member-up");
        let handler = "member-left=true".parse().unwrap();
        let mut left = in_turn(subscribe(&events, &handler, drop), ready(())).boxed();
        publish(&events, &["web up", "web left"]);
        events.end();
        expect(&mut left, &["web left"], SHUTDOWN_DELAY).await;
        assert!(left.next().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn overflow_drops_and_reports_the_oldest_events() {
        let events = Events::new();
        let (sender, mut lags) = tokio::sync::mpsc::unbounded_channel();
        let on_lag = move |lost| sender.send(lost).unwrap();
        let deliveries = subscribe(&events, &"*=true".parse().unwrap(), on_lag);
        let mut all = in_turn(deliveries, pending()).boxed();
        let newest = vec!["web updated"; CAPACITY];
        publish(&events, &["web up", "db up"]);
        publish(&events, &newest);
        expect(&mut all, &newest, Duration::ZERO).await;
        assert_eq!(lags.try_recv(), Ok(2));
    }
}
