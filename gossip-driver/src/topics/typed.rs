//! Topics that carry serde values.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use gossip_core::CommandError;
use postcard::{DeserializerError, SerializerError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Pending, Subscription, TopicHandle};

/// A topic that carries serde values, returned by [`TopicHandle::typed`].
///
/// Values are encoded with [postcard](https://postcard.jamesmunns.com), which is not self-describing, so all members
/// must use the same type for a topic. To change the type, use a new topic, or an enum with one variant per version.
///
/// Avoid recursive types and collections of zero-sized values, such as `Vec<()>`, because the sender controls their
/// depth and length.
///
/// A subscription yields each payload as a `Result`, with a [`DecodeError`] if it is not a valid `T`. Requires the
/// `typed` feature.
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::topics::{Message, PublishError};
/// use gossip_driver::{Gossip, TopicUpdate};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// enum Deploy {
///     Begin { version: u32 },
///     End,
/// }
///
/// async fn run(gossip: Gossip) -> Result<(), PublishError> {
///     let deploy = gossip.topic("deploy").typed::<Deploy>();
///     let mut messages = deploy.subscribe();
///     deploy.publish(&Deploy::Begin { version: 2 }).await?;
///     while let Some(update) = messages.next().await {
///         match update {
///             TopicUpdate::Message(Message { origin, payload: Ok(deploy), .. }) => match deploy {
///                 Deploy::Begin { version } => println!("{origin} deploys {version}"),
///                 Deploy::End => break,
///             },
///             TopicUpdate::Message(Message { origin, payload: Err(error), .. }) => {
///                 println!("{origin}: {error}");
///             }
///             _ => println!("messages are missing"),
///         }
///     }
///     Ok(())
/// }
/// ```
pub struct TypedTopic<T> {
    topic: TopicHandle,
    values: PhantomData<fn(T) -> T>,
}

impl TopicHandle {
    /// Converts this handle into a topic that carries values of type `T`, keeping its ordering.
    ///
    /// Requires the `typed` feature.
    #[must_use]
    pub fn typed<T>(self) -> TypedTopic<T> {
        TypedTopic { topic: self, values: PhantomData }
    }
}

impl<T: Serialize> TypedTopic<T> {
    /// Encodes a value and publishes it like [`TopicHandle::publish`].
    ///
    /// # Errors
    ///
    /// Resolves to [`PublishError::Encode`] if serialisation fails, or to [`PublishError::Command`] with an error of
    /// [`TopicHandle::publish`].
    ///
    /// # Cancel safety
    ///
    /// **Dropping the [`Pending`] cancels a message that is still waiting.** An accepted message is not affected.
    /// Retrying a dropped publish may therefore send it twice, even if it was [polled](Pending#cooperative-scheduling).
    pub fn publish(&self, value: &T) -> Pending<Result<u64, PublishError>> {
        match encode(value) {
            Ok(payload) => self.topic.publish(payload).map(|published| Ok(published?)),
            Err(error) => Pending::ready(Err(error)),
        }
    }

    /// Like [`publish`](Self::publish), but fails instead of waiting.
    ///
    /// # Errors
    ///
    /// Returns [`PublishError::Encode`] if serialisation fails, or [`PublishError::Command`] with an error of
    /// [`TopicHandle::try_publish`].
    pub fn try_publish(&self, value: &T) -> Result<u64, PublishError> {
        Ok(self.topic.try_publish(encode(value)?)?)
    }
}

impl<T: DeserializeOwned> TypedTopic<T> {
    /// Subscribes like [`TopicHandle::subscribe`], and decodes each payload.
    #[must_use = "a subscription does nothing unless you read it"]
    pub fn subscribe(&self) -> Subscription<Result<T, DecodeError>> {
        self.subscribe_with_capacity(TopicHandle::CAPACITY)
    }

    /// Like [`subscribe`](Self::subscribe), but buffers up to `capacity` bytes, measured before decoding.
    #[must_use = "a subscription does nothing unless you read it"]
    pub fn subscribe_with_capacity(&self, capacity: usize) -> Subscription<Result<T, DecodeError>> {
        Subscription::new(&self.topic.engine, self.topic.topic, capacity, decode)
    }
}

impl<T> Clone for TypedTopic<T> {
    fn clone(&self) -> Self {
        self.topic.clone().typed()
    }
}

impl<T> fmt::Debug for TypedTopic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedTopic").field(&self.topic).finish()
    }
}

/// An error from publishing on a [`TypedTopic`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The value could not be serialised, because its `Serialize` implementation failed or it is a sequence of unknown
    /// length.
    #[error("the value cannot be encoded")]
    Encode(#[source] EncodeError),
    /// The node rejected the message.
    #[error(transparent)]
    Command(#[from] CommandError),
}

/// An error from serialising a value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct EncodeError(Cause);

/// An error from decoding a payload, which means that the publisher uses another type or is malicious.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode a payload of {len} bytes as this topic's type")]
pub struct DecodeError {
    /// The length of the payload.
    len: usize,
    /// The decoding error, or `None` if the payload has trailing bytes.
    source: Option<Cause>,
}

/// An error of postcard in words. Its own messages are only the names of variants.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
struct Cause(&'static str);

fn encode(value: &impl Serialize) -> Result<Vec<u8>, PublishError> {
    postcard::to_vec(value).map_err(|error| {
        let cause = match error {
            SerializerError::SeqLengthUnknown => "the length of a sequence or map must be known",
            _ => "its `Serialize` implementation failed",
        };
        PublishError::Encode(EncodeError(Cause(cause)))
    })
}

fn decode<T: DeserializeOwned>(payload: Arc<[u8]>) -> Result<T, DecodeError> {
    let len = payload.len();
    match postcard::take_from_bytes(&payload) {
        Ok((value, [])) => Ok(value),
        Ok(_) => Err(DecodeError { len, source: None }),
        Err(error) => {
            let cause = match error {
                DeserializerError::Decode(postcard::DecodeError::Pop(_)) => {
                    "the payload ends too early"
                }
                DeserializerError::UnsupportedDeserAny
                | DeserializerError::UnsupportedDeserIdent
                | DeserializerError::UnsupportedDeserIgnoredAny => {
                    "the type needs a self-describing format"
                }
                _ => "a value is invalid for its type",
            };
            Err(DecodeError { len, source: Some(Cause(cause)) })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn value_survives_encoding() {
        let value = (7_u64, "seven".to_owned(), Some(vec![1_u8, 2]));
        let payload: Arc<[u8]> = encode(&value).unwrap().into();
        assert_eq!(decode(payload), Ok(value));
    }

    #[test]
    fn payload_of_other_type_is_an_error() {
        let decoded = |bytes: &[u8]| decode::<(u8, bool)>(bytes.into());
        assert_eq!(decoded(&[7, 1]), Ok((7, true)));
        for bytes in [&[][..], &[7], &[7, 2], &[7, 1, 0]] {
            let error = decoded(bytes).unwrap_err();
            let text =
                format!("cannot decode a payload of {} bytes as this topic's type", bytes.len());
            assert_eq!(error.to_string(), text);
        }
        let cause = |bytes| decoded(bytes).unwrap_err().source().map(ToString::to_string);
        assert_eq!(cause(&[7]).unwrap(), "the payload ends too early");
        assert_eq!(cause(&[7, 2]).unwrap(), "a value is invalid for its type");
        assert_eq!(cause(&[7, 1, 0]), None);
    }

    #[test]
    fn unserializable_value_is_an_error() {
        struct Endless;
        impl Serialize for Endless {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_map(std::iter::repeat_n((1, 1), 3).filter(|_| true))
            }
        }
        let error = encode(&Endless).unwrap_err();
        assert_eq!(error.to_string(), "the value cannot be encoded");
        assert_eq!(
            error.source().unwrap().to_string(),
            "the length of a sequence or map must be known"
        );
    }

    proptest! {
        #[test]
        fn no_payload_panics(payload in prop::collection::vec(any::<u8>(), 0..100)) {
            let decoded = decode::<(u32, Vec<String>, Option<char>)>(payload.as_slice().into());
            if let Ok(value) = decoded {
                prop_assert!(!encode(&value).unwrap().is_empty());
            }
        }
    }
}
