//! Topics: messages to all members.

mod engine;
pub(crate) mod publishers;
pub(crate) mod subscribers;
pub(crate) mod subscription;
#[cfg(feature = "typed")]
pub(crate) mod typed;

use std::convert::identity;
use std::fmt;
use std::sync::Arc;

use gossip_core::{CommandError, Topic};

use crate::shared::publish::Publish;
use crate::{Engine, Pending};

pub use gossip_core::Order;

pub use self::subscribers::{Message, TopicUpdate};
pub use self::subscription::Subscription;
#[cfg(feature = "typed")]
pub use self::typed::{DecodeError, EncodeError, PublishError, TypedTopic};

/// A topic: [`Gossip::topic`](crate::Gossip::topic) returns it.
///
/// A message on a topic goes to all members, and the subscribers on each of them receive it, those of
/// the publisher included. Messages of one publisher arrive in the order of publication, and a
/// subscriber learns of each gap. A topic needs no creation. Its name is hashed to four bytes, so the
/// messages of two topics can mix by a rare chance.
///
/// The handle is cheap to clone, and does not keep the node running.
///
/// ```no_run
/// use gossip_driver::api::{CommandError, Gossip, TopicUpdate};
///
/// async fn run(gossip: Gossip) -> Result<(), CommandError> {
///     let deploy = gossip.topic("deploy");
///     let mut messages = deploy.subscribe();
///     deploy.publish("version 2").await?; // on a plain thread: `.wait()`
///     while let Some(update) = messages.next().await { // on a plain thread: `messages.wait()`
///         match update {
///             TopicUpdate::Message(message) => {
///                 println!("{}: {}", message.origin, message.payload.escape_ascii());
///             }
///             TopicUpdate::Gap { origin, first, last } => {
///                 println!("messages {first} to {last} of {origin} are missing");
///             }
///             _ => println!("messages may be missing"),
///         }
///     }
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct TopicHandle {
    engine: Arc<Engine>,
    topic: Topic,
    order: Order,
}

impl TopicHandle {
    /// Number of bytes that a subscription of [`subscribe`](Self::subscribe) holds: 16 MiB, twice as much
    /// as a publisher keeps for all members. So a subscriber may pause for a moment at full load.
    pub const CAPACITY: usize = 16 << 20;

    pub(crate) fn new(engine: Arc<Engine>, name: &str) -> Self {
        Self { engine, topic: Topic::new(name), order: Order::default() }
    }

    /// Returns a handle that publishes in this order. It is [`Order::Fifo`] at first. With
    /// [`Order::None`] members report the messages as they arrive, so that none waits for another.
    pub fn order(mut self, order: Order) -> Self {
        self.order = order;
        self
    }

    /// Publishes a message to all members, the subscribers of this node included. Completes with the
    /// sequence number once the message is on its way, which is mostly at the call.
    ///
    /// It waits while too much that this node published is not acknowledged, or while a large payload
    /// leaves. The messages of a topic leave in the order of the calls, and topics take turns.
    /// **Dropping the `Pending` withdraws a message that still waits.**
    ///
    /// ```no_run
    /// # use gossip_driver::api::{CommandError, Gossip, Order};
    /// # fn run(gossip: Gossip) -> Result<(), CommandError> {
    /// let load = gossip.topic("load").order(Order::None);
    /// let sequence = load.publish(b"0.7").wait()?; // in async code: `.await?`
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`] with the limit, which is
    /// [`BroadcastConfig::max_payload`](gossip_core::BroadcastConfig::max_payload);
    /// [`Stopped`](CommandError::Stopped).
    pub fn publish(&self, payload: impl AsRef<[u8]>) -> Pending<Result<u64, CommandError>> {
        self.engine.shared.publish(self.topic, self.order, payload.as_ref())
    }

    /// Publishes as [`publish`](Self::publish) does, if there is room at once.
    ///
    /// # Errors
    ///
    /// The same as of [`publish`](Self::publish), and [`CommandError::Busy`] if the message would have
    /// to wait.
    pub fn try_publish(&self, payload: impl AsRef<[u8]>) -> Result<u64, CommandError> {
        let payload = payload.as_ref();
        self.engine
            .shared
            .command(|state, now| state.try_publish(now, self.topic, self.order, payload))
    }

    /// Subscribes to the messages that arrive from now on. The subscriber may lag by
    /// [`CAPACITY`](Self::CAPACITY) bytes.
    #[must_use = "a subscription yields only if it is read"]
    pub fn subscribe(&self) -> Subscription {
        self.subscribe_with_capacity(Self::CAPACITY)
    }

    /// Subscribes to the messages that arrive from now on. The subscriber may lag by `capacity` bytes:
    /// those of the payloads, and 128 for each message. One message may be larger.
    #[must_use = "a subscription yields only if it is read"]
    pub fn subscribe_with_capacity(&self, capacity: usize) -> Subscription {
        self.subscribe_as(capacity, identity)
    }

    /// Subscribes with a decoder of the payloads.
    pub(crate) fn subscribe_as<P>(
        &self,
        capacity: usize,
        decode: fn(Arc<[u8]>) -> P,
    ) -> Subscription<P> {
        Subscription::new(&self.engine, self.topic, capacity, decode)
    }
}

impl fmt::Debug for TopicHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("TopicHandle");
        debug.field("topic", &self.topic).field("order", &self.order).finish_non_exhaustive()
    }
}
