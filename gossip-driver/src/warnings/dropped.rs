//! Why a node drops application data.

/// The reason for a [`Warning::Dropped`](crate::Warning::Dropped).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DropReason {
    /// The buffer of a [`Subscription`](crate::Subscription) was full.
    #[error("dropped messages because a topic subscriber reads too slowly")]
    SlowSubscriber,
    /// The node reported a [gap](crate::TopicUpdate::Gap) on a topic that it subscribes to.
    #[error("messages on a topic may be lost, because they could not be recovered in time")]
    Gap,
    /// A query expired in [`Questions`](crate::queries::Questions), or was declined because too many were waiting.
    #[error("dropped queries because their handler is too slow")]
    SlowResponder,
    /// The buffer of [`Events`](crate::Events) was full. It also holds direct messages.
    #[error("dropped events because their reader is too slow")]
    SlowEventReader,
}

impl DropReason {
    /// The name of each reason's counter, at the index of its discriminant.
    pub(crate) const COUNTERS: [&str; 4] = ["messages", "ranges", "queries", "events"];
}
