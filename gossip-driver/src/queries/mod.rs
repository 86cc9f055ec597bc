//! Queries: sending a request to many members and collecting their responses.
//!
//! Send a query with [`Gossip::query`](crate::Gossip::query), and handle incoming queries with
//! [`Gossip::questions`](crate::Gossip::questions). In the API, an incoming query is a [`Question`], and the responses
//! are [`Answers`].

pub(crate) mod answers;
pub(crate) mod questions;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, NodeId, Targets, Topic};

use crate::Member;
use crate::engine::{Engine, State};

pub use self::answers::Answers;
pub use self::questions::{Question, Questions};
pub use crate::queues::queries::QueryEnd;

/// A builder for a query, returned by [`Gossip::query`](crate::Gossip::query).
///
/// Call [`ask`](Self::ask) to send it. By default it goes to all live members, including this node, and times out after
/// 5 s. It ends earlier once every target has responded, declined, left or died.
///
/// A member receives the query at most once, through [`Questions`], and retransmits its response until it arrives. A
/// member without a handler for the topic declines automatically.
///
/// # Examples
///
/// ```no_run
/// use std::time::Duration;
///
/// use gossip_driver::queries::QueryEnd;
/// use gossip_driver::{CommandError, Gossip};
///
/// async fn run(gossip: Gossip) -> Result<(), CommandError> {
///     let query = gossip.query("disk?").filter(|member| member.tag("zone") == Some("a"));
///     let mut answers = query.within(Duration::from_secs(1)).ask()?;
///     while let Some((member, free)) = answers.next().await { // on a plain thread: `answers.wait()`
///         println!("{member}: {}", free.escape_ascii());
///     }
///     match answers.end() {
///         Some(QueryEnd::Finished { declined, silent, .. }) => {
///             println!("{declined} have no disk, and {silent:?} did not respond");
///         }
///         _ => println!("responses may be missing"),
///     }
///     Ok(())
/// }
/// ```
#[must_use = "a query is not sent until you call `ask`"]
#[derive(Clone)]
pub struct Query {
    engine: Arc<Engine>,
    topic: Topic,
    payload: Vec<u8>,
    targets: Targets,
    timeout: Duration,
}

impl Query {
    /// The default timeout: 5 seconds.
    pub const TIMEOUT: Duration = Duration::from_secs(5);

    pub(crate) fn new(engine: &Arc<Engine>, topic: Topic) -> Self {
        Self {
            engine: Arc::clone(engine),
            topic,
            payload: Vec::new(),
            targets: Targets::All,
            timeout: Self::TIMEOUT,
        }
    }

    /// Sets the payload, which is empty by default.
    ///
    /// The payload must fit in a datagram: the limit is `datagram_budget` minus 150 bytes, or 1,050 bytes by default.
    /// For more, use [`Gossip::call`](crate::Gossip::call).
    pub fn payload(mut self, payload: impl AsRef<[u8]>) -> Self {
        self.payload = payload.as_ref().to_vec();
        self
    }

    /// Targets all live members, including this node. This is the default.
    pub fn all(mut self) -> Self {
        self.targets = Targets::All;
        self
    }

    /// Targets up to `count` random live members, excluding this node.
    pub fn random(mut self, count: usize) -> Self {
        self.targets = Targets::Random(count);
        self
    }

    /// Targets the given members, skipping any that are not live.
    pub fn members(mut self, members: impl IntoIterator<Item = NodeId>) -> Self {
        self.targets = Targets::Members(members.into_iter().collect());
        self
    }

    /// Targets the currently live members for which `pick` returns `true`.
    ///
    /// `pick` runs immediately, with the same restrictions as a [`Gossip::read`](crate::Gossip::read) closure.
    ///
    /// # Panics
    ///
    /// Panics if `pick` modifies this node.
    ///
    /// # Examples
    ///
    /// To select members by their keys instead of their tags, combine [`members`](Self::members) with
    /// [`Gossip::read`](crate::Gossip::read):
    ///
    /// ```no_run
    /// # use gossip_driver::{CommandError, Gossip};
    /// # fn run(gossip: Gossip) -> Result<(), CommandError> {
    /// let leaders = gossip.read(|node| {
    ///     let leads = |id: &_| node.keys().get(id, b"leads").is_some();
    ///     node.live_members().map(|member| member.id()).filter(leads).collect::<Vec<_>>()
    /// });
    /// let answers = gossip.query("disk?").members(leaders).ask()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn filter(self, mut pick: impl FnMut(&Member) -> bool) -> Self {
        let picked: Vec<NodeId> = self.engine.read(|node| {
            node.live_members().filter(|member| pick(member)).map(Member::id).collect()
        });
        self.members(picked)
    }

    /// Sets the timeout, which is capped at 49 days.
    #[doc(alias = "timeout")]
    pub fn within(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends the query and returns the stream of responses.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload does not fit in a datagram.
    /// - [`CommandError::Busy`] if this node already has 64 open queries.
    /// - [`CommandError::Stopped`] if the node has stopped.
    pub fn ask(self) -> Result<Answers, CommandError> {
        let Self { engine, topic, payload, targets, timeout } = self;
        let id = engine.shared.command(|State { node, driver, queries, .. }, now| {
            driver.ensure_running()?;
            node.query(now, topic, &payload, &targets, timeout).inspect(|id| queries.open(*id))
        })?;
        Ok(Answers::new(&engine, id))
    }
}

impl fmt::Debug for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Query")
            .field("topic", &self.topic)
            .field("targets", &self.targets)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
