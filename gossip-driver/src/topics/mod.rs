//! Publish/subscribe: broadcasting messages to all members.
//!
//! See [`TopicHandle`].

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

pub use self::subscription::Subscription;
#[cfg(feature = "typed")]
pub use self::typed::{DecodeError, EncodeError, PublishError, TypedTopic};
pub use crate::queues::topics::{Message, TopicUpdate};

/// A handle for publishing and subscribing to a topic, returned by [`Gossip::topic`](crate::Gossip::topic).
///
/// Each message is broadcast to all members and delivered to their subscribers, including those on the publishing node.
///
/// The handle is cheap to clone, and does not keep the node running.
///
/// # Delivery
///
/// - A subscriber receives each message at most once, and receives one publisher's messages on a topic in order. There
///   is no order between publishers or topics. A node may see a message again after its own restart.
/// - Lost messages are retransmitted for `broadcast.window` (30 s by default). A message that cannot be recovered is
///   reported as a [`TopicUpdate::Gap`], unless every node that knew of it has stopped.
/// - There is no history for new members or new subscribers. For state that late joiners need, use [keys](crate::Keys).
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::{CommandError, Gossip, TopicUpdate};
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
///                 println!("messages {first} to {last} from {origin} are missing");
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
    /// The default buffer size of a subscription, in bytes: 16 MiB.
    ///
    /// This is twice the default retransmit buffer, so a subscriber can pause briefly at full load.
    pub const CAPACITY: usize = 16 << 20;

    pub(crate) fn new(engine: Arc<Engine>, name: &str) -> Self {
        Self { engine, topic: Topic::new(name), order: Order::default() }
    }

    /// Returns a handle that publishes with the given ordering.
    ///
    /// The default is [`Order::Fifo`]. With [`Order::None`], members deliver messages as they arrive, so a lost message
    /// does not delay later ones.
    pub fn order(mut self, order: Order) -> Self {
        self.order = order;
        self
    }

    /// Publishes a message to all members, including this node's subscribers.
    ///
    /// Resolves to the message's sequence number once the node has accepted it for sending, which is usually immediate.
    /// It does not wait for receivers, so use a [query](crate::Gossip::query) if you need confirmation. An application
    /// that publishes and exits should await [`leave`](crate::Gossip::leave). A node that is neither
    /// [ready](crate::Gossip::ready) nor has a peer waits for one of the two, so use a timeout if all seeds may be
    /// down.
    ///
    /// For backpressure, the call waits while too much data is unacknowledged or a large payload is being sent. After a
    /// burst has filled the send buffer, it waits until that is empty, which can take tens of seconds on a slow link. A
    /// slow member stalls the publisher for up to 5 s at a time by default, and gets gaps if it is still too slow. See
    /// [`BroadcastConfig::window_bytes`](gossip_core::config::BroadcastConfig::window_bytes) for the resulting rate.
    ///
    /// Messages on one topic are sent in the order of the calls, and topics take turns. A burst of small messages
    /// shares datagrams, so you do not need to batch them yourself.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds
    ///   [`BroadcastConfig::max_payload`](gossip_core::config::BroadcastConfig::max_payload), 1 MiB by default.
    /// - [`CommandError::Stopped`] if the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// **Dropping the [`Pending`] cancels a message that is still waiting.** An accepted message is not affected.
    /// Retrying a dropped publish may therefore send it twice, even if it was [polled](Pending#cooperative-scheduling).
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use gossip_driver::topics::Order;
    /// # use gossip_driver::{CommandError, Gossip};
    /// # fn run(gossip: Gossip) -> Result<(), CommandError> {
    /// let load = gossip.topic("load").order(Order::None);
    /// let sequence = load.publish(b"0.7").wait()?; // in async code: `.await?`
    /// # Ok(())
    /// # }
    /// ```
    pub fn publish(&self, payload: impl AsRef<[u8]>) -> Pending<Result<u64, CommandError>> {
        self.engine.shared.publish(self.topic, self.order, payload.as_ref())
    }

    /// Like [`publish`](Self::publish), but fails instead of waiting.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::Busy`] if the message would have to wait, or any error of [`publish`](Self::publish).
    pub fn try_publish(&self, payload: impl AsRef<[u8]>) -> Result<u64, CommandError> {
        let payload = payload.as_ref();
        self.engine
            .shared
            .command(|state, now| state.try_publish(now, self.topic, self.order, payload))
    }

    /// Subscribes to the messages that arrive from now on, buffering up to [`CAPACITY`](Self::CAPACITY) bytes.
    #[must_use = "a subscription does nothing unless you read it"]
    pub fn subscribe(&self) -> Subscription {
        self.subscribe_with_capacity(Self::CAPACITY)
    }

    /// Like [`subscribe`](Self::subscribe), but buffers up to `capacity` bytes.
    ///
    /// Each message counts as its payload plus 128 bytes. An empty buffer accepts a message of any size.
    #[must_use = "a subscription does nothing unless you read it"]
    pub fn subscribe_with_capacity(&self, capacity: usize) -> Subscription {
        Subscription::new(&self.engine, self.topic, capacity, identity)
    }
}

impl fmt::Debug for TopicHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("TopicHandle");
        debug.field("topic", &self.topic).field("order", &self.order).finish_non_exhaustive()
    }
}
