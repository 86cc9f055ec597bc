//! The handle of a running member.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_core::security::{SealError, SealKeyId};
use gossip_core::swarm::{PublishError, Stats, Ticket, Verdict};
use gossip_core::{NodeId, Order, SealKey};
use tracing::info;

use super::builder::{Builder, Settings};
use super::engine::SwarmEngine;
use super::events::Events;
use super::member::Member;
use super::{Contact, Core};
use crate::shared::publish::Publish;
use crate::sockets::exposure;
use crate::{Driven, Error, Pending};

/// A handle to a running swarm member.
///
/// The handle is cheap to clone and can be used from any task or thread. When the last clone is dropped, the member
/// stops without leaving, as if it had crashed.
///
/// Operations that take time start when you call the method and return a [`Pending`], which you can await or block on.
/// The [`swarm`](crate::swarm) module describes the delivery guarantees.
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::swarm::{Event, PublishError, Swarm, Update};
///
/// async fn chat(swarm: Swarm) -> Result<(), PublishError> {
///     let mut events = swarm.events();
///     swarm.publish("hello").await?;
///     while let Some(update) = events.next().await {
///         if let Update::Event(Event::Message(message)) = update {
///             println!("{}: {}", message.origin, message.payload.escape_ascii());
///         }
///     }
///     Ok(())
/// }
/// ```
#[derive(Clone)]
#[must_use = "the member stops when its last handle is dropped"]
pub struct Swarm {
    running: Arc<StopOnDrop>,
    order: Order,
}

/// Stops the member when the last handle is gone.
struct StopOnDrop {
    member: Arc<Member>,
    engine: Arc<SwarmEngine>,
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.member.shared.stop();
    }
}

impl Swarm {
    pub(super) fn start(engine: Arc<SwarmEngine>, settings: Settings) -> Result<Self, Error> {
        exposure::check(settings.plaintext_cause(), [&engine.link().local_addr])?;
        let seeds = settings.seeds.clone();
        let member = Member::new(engine.link(), settings)?;
        engine.add(&member)?;
        let swarm =
            Self { running: Arc::new(StopOnDrop { member, engine }), order: Order::default() };
        info!(node = %swarm.id(), bound = %swarm.local_addr(), swarm = swarm.name(), ?seeds, "started");
        Ok(swarm)
    }

    fn member(&self) -> &Arc<Member> {
        &self.running.member
    }

    /// Returns this member's id, which identifies it as the publisher of its messages.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.member().id
    }

    /// Returns the name of the swarm.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.member().name
    }

    /// Returns the address that the socket is bound to.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.running.engine.link().local_addr
    }

    /// Publishes a message to all members, including this one.
    ///
    /// Resolves to the message's sequence number once it is queued, which is usually immediate. **Await
    /// [`leave`](Self::leave) before your application exits**, or its last messages may never be sent.
    ///
    /// The call waits, without a timeout, while the member has no peer or exceeds its
    /// [rate limit](super::Config::bytes_per_second). Messages are sent in the order of the calls.
    ///
    /// A member takes a few seconds to notice that it has lost its peers. Messages published in that time are delivered
    /// only if it reconnects while they are still in its retransmit buffer. This also affects a new leaf whose first
    /// peers have no free slot. If the messages were not handed over, [`leave`](Self::leave) resolves to `false`.
    ///
    /// # Errors
    ///
    /// - [`PublishError::TooLarge`] if the payload exceeds `broadcast.max_payload`, or would take more than 15 s to
    ///   send at the rate limit.
    /// - [`PublishError::Stopped`] if the member is leaving or has stopped.
    ///
    /// # Cancel safety
    ///
    /// **Dropping the [`Pending`] cancels a message that is still waiting.** A queued message is not affected.
    /// Retrying a dropped publish may therefore send it twice, even if it was [polled](Pending#cooperative-scheduling).
    pub fn publish(&self, payload: impl AsRef<[u8]>) -> Pending<Result<u64, PublishError>> {
        self.member().shared.publish((), self.order, payload.as_ref())
    }

    /// Like [`publish`](Self::publish), but fails instead of waiting.
    ///
    /// # Errors
    ///
    /// Returns [`PublishError::NoContact`] if the member has no peer, [`PublishError::Busy`] if the message would have
    /// to wait, or any error of [`publish`](Self::publish).
    pub fn try_publish(&self, payload: impl AsRef<[u8]>) -> Result<u64, PublishError> {
        let payload = payload.as_ref();
        self.member().shared.command(|state, now| state.try_publish(now, (), self.order, payload))
    }

    /// Returns a handle that publishes with the given ordering.
    ///
    /// The default is [`Order::Fifo`]. With [`Order::None`], members deliver messages as they arrive, so a lost message
    /// does not delay later ones.
    pub fn order(&self, order: Order) -> Self {
        Self { order, ..self.clone() }
    }

    /// Subscribes to the member's messages, events and warnings.
    ///
    /// The first subscription receives everything since the member started, and later ones start at the time of the
    /// call. Until the first call, the member buffers up to a full [backlog](Builder::backlog). If it only relays
    /// messages, free that memory with `drop(swarm.events())`.
    #[must_use]
    pub fn events(&self) -> Events {
        Events::new(self.member())
    }

    /// Reports the validation result for an [`Event::Pending`](gossip_core::swarm::Event::Pending).
    ///
    /// With [`Config::judge`](super::Config::judge) enabled, the member holds each message from another publisher until
    /// you validate it. Do so quickly, because downstream members are waiting.
    ///
    /// - [`Verdict::Accept`] forwards the message and delivers it as
    ///   [`Event::Message`](gossip_core::swarm::Event::Message).
    /// - [`Verdict::Ignore`] drops it.
    /// - [`Verdict::Reject`] drops it and penalises the peer that sent it. After three rejections that peer is banned
    ///   for ten minutes, so reject only what no honest member would accept.
    ///
    /// Downstream members treat a dropped message as lost. They request it for `broadcast.hold` (30 s by default) and
    /// then report a gap, which delays the publisher's later messages. If you drop messages often, publish with
    /// [`Order::None`].
    ///
    /// Returns `false` if the message was already validated or has become a gap, or if the member has stopped.
    ///
    /// # Examples
    ///
    /// ```
    /// # use gossip_driver::swarm::{Event, Swarm, Update, Verdict};
    /// async fn relay_only_text(swarm: &Swarm) {
    ///     let mut events = swarm.events();
    ///     while let Some(update) = events.next().await {
    ///         if let Update::Event(Event::Pending { ticket, message }) = update {
    ///             let is_text = str::from_utf8(&message.payload).is_ok();
    ///             swarm.judge(ticket, if is_text { Verdict::Accept } else { Verdict::Reject });
    ///         }
    ///     }
    /// }
    /// ```
    #[doc(alias = "validate")]
    pub fn judge(&self, ticket: Ticket, verdict: Verdict) -> bool {
        self.member()
            .shared
            .command(|state, now| !state.is_ending() && state.core.judge(now, ticket, verdict))
    }

    /// Returns this member's current peers.
    ///
    /// In a large swarm they are a small fraction of all members. Peers come and go, so this is not a member list.
    #[must_use]
    pub fn contacts(&self) -> Vec<Contact> {
        self.read(|core| core.contacts().cloned().collect())
    }

    /// Returns the member's counters, accumulated since it started.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.read(|core| *core.stats())
    }

    /// Calls `f` with the member's protocol state and returns its result.
    ///
    /// Like a [`Gossip::read`](crate::Gossip::read) closure, `f` runs under the member's lock, so it must not take
    /// another lock.
    ///
    /// # Panics
    ///
    /// Panics if `f` modifies this member or receives from one of its subscriptions.
    pub fn read<R>(&self, f: impl FnOnce(&Core) -> R) -> R {
        self.member().shared.view(|state| f(&state.core))
    }

    /// Waits until `condition` returns `true`, as in `swarm.until(|core| core.contacts().count() >= 3)`.
    ///
    /// Resolves to `true`, or to `false` if the member stops first. `condition` is evaluated after every change, with
    /// the same restrictions as [`read`](Self::read).
    pub fn until(&self, condition: impl Fn(&Core) -> bool + Send + 'static) -> Pending<bool> {
        self.member().shared.until(move |state| condition(&state.core))
    }

    /// Replaces the seeds set by [`Builder::seeds`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoPort`] for the first seed that is malformed or has port 0. The seeds are then unchanged.
    pub fn set_seeds<S: ToString>(&self, seeds: impl IntoIterator<Item = S>) -> Result<(), Error> {
        self.member().set_seeds(seeds)
    }

    /// Notifies the member of a network change, such as a switch from Wi-Fi to mobile data.
    ///
    /// The member pings all its peers immediately, and receives messages at its new address within a few RTTs. An
    /// unnecessary call costs one ping per peer and a few seconds of peer discovery.
    ///
    /// Without this hint, an idle member receives nothing for up to [`keep_alive`](super::Config::keep_alive) and then
    /// catches up. In both cases the socket must be bound to `0.0.0.0` or `[::]`. Call this on each
    /// [sibling](Self::sibling) separately.
    ///
    /// If the change makes the member a leaf, or returns it to the tree, messages from that moment may reach it and its
    /// peers late, through anti-entropy.
    pub fn network_changed(&self) {
        self.member().shared.command(|state, now| state.core.network_changed(now));
    }

    /// Returns a builder for a member of another swarm on the same socket.
    ///
    /// The sibling starts synchronously and shares this member's driver. **It inherits no options**, so give it its own
    /// seeds, keyring and block list. Siblings stop independently, and the socket closes after the last one.
    ///
    /// The cost of each datagram grows with the number of swarms on the socket, so spread hundreds of swarms over
    /// several sockets.
    pub fn sibling(&self, name: impl Into<String>) -> Builder<Result<Self, Error>> {
        let engine = Arc::clone(&self.running.engine);
        Builder::started_by(|settings| Self::start(engine, settings)).name(name)
    }

    /// Adds an encryption key, which is used only for decryption until it is promoted.
    ///
    /// To rotate keys, add the new key on all members, then [promote](Self::promote_seal_key) it, then
    /// [remove](Self::remove_seal_key) the old key. No member knows all the others, so you must ensure that each step
    /// has finished everywhere before starting the next.
    ///
    /// # Errors
    ///
    /// - [`SealError::Known`] if the key is already installed.
    /// - [`SealError::Full`] if the keyring is full.
    /// - [`SealError::NoKey`] if the member was started without encryption.
    pub fn add_seal_key(&self, key: SealKey) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.add_seal_key(key))
    }

    /// Makes a key the primary key, which the member uses for encryption.
    ///
    /// Add the key on all members first, because this method cannot check that they have it.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not installed.
    pub fn promote_seal_key(&self, id: SealKeyId) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.promote_seal_key(id))
    }

    /// Removes an encryption key from the keyring.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not installed, or [`SealError::Primary`] if it is the primary key.
    pub fn remove_seal_key(&self, id: SealKeyId) -> Result<(), SealError> {
        self.member().shared.command(|state, _| state.core.remove_seal_key(id))
    }

    /// Reseeds the nonce generator with fresh entropy.
    ///
    /// Call this on the member and each [sibling](Self::sibling) after the process's memory has been cloned or
    /// restored, as with a VM snapshot, because the copy would otherwise repeat nonces.
    ///
    /// The member reseeds automatically when the wall clock jumps by more than a second, the machine resumes from
    /// sleep, or it becomes isolated. Calling this method covers the time until one of those happens.
    pub fn reseed(&self) {
        self.member().shared.update(|state, _| state.reseed());
    }

    /// Hands this member's published messages to its peers and leaves the swarm.
    ///
    /// Resolves once the member has [`stopped`](Self::stopped), to `true` if peers received the messages within
    /// [`Config::leave_timeout`](super::Config::leave_timeout). The default of 5 s is enough for the largest payload at
    /// the default rate limit, but not at a much lower one. Calls to [`publish`](Self::publish) that are still waiting
    /// fail.
    pub fn leave(&self) -> Pending<bool> {
        self.member().shared.command(|state, now| state.core.leave(now));
        self.after_stop(Core::is_heard)
    }

    /// Stops the member without notifying its peers, and resolves like [`stopped`](Self::stopped).
    pub fn shutdown(&self) -> Pending<()> {
        self.member().shared.stop();
        self.stopped()
    }

    /// Waits until the member has stopped for any reason.
    ///
    /// If it was the last member on its socket, this also waits until the socket is closed.
    pub fn stopped(&self) -> Pending<()> {
        self.after_stop(|_| ())
    }

    fn after_stop<T: Send + 'static>(&self, read: fn(&Core) -> T) -> Pending<T> {
        let engine = Arc::clone(&self.running.engine);
        self.member().shared.after_stop(move |shared| {
            if engine.is_closed() {
                shared.link.join_thread();
            }
            shared.view(|state| read(&state.core))
        })
    }
}

impl fmt::Debug for Swarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Swarm");
        debug.field("name", &self.name()).field("id", &self.id());
        debug.field("local_addr", &self.local_addr()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::Suite;

    use super::*;
    use crate::Link;
    use crate::testing::SESSION_NAME;
    use crate::testing::paused;

    /// Makes the member contact a seed, and returns the session name in that datagram.
    fn session(swarm: &Swarm) -> Vec<u8> {
        swarm.set_seeds([""; 0]).unwrap();
        swarm.set_seeds(["127.0.0.1:2"]).unwrap();
        let mut buf = [0; 1_200];
        swarm.member().poll_datagram(&mut buf).unwrap();
        buf[SESSION_NAME].to_vec()
    }

    #[test]
    fn reseed_starts_a_new_sequence_of_nonces() {
        let clock = paused::clock();
        let link = Link::new(NodeId::from_u128(1), ([127, 0, 0, 1], 1).into(), clock);
        let mut settings = Settings::default();
        settings.key_ring = SealKey::new(Suite::default(), [1; 32]).into();
        let swarm = Swarm::start(Arc::new(SwarmEngine::new(link)), settings).unwrap();

        let first = session(&swarm);
        assert_eq!(session(&swarm), first);
        swarm.reseed();
        assert_ne!(session(&swarm), first);
    }
}
