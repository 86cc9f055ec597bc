//! Queries: questions to members, and their answers.

pub(crate) mod answers;
mod engine;
pub(crate) mod questions;
pub(crate) mod queues;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, NodeId, Targets, Topic};

use crate::Member;
use crate::node::engine::Engine;

pub use self::answers::Answers;
pub use self::questions::{Question, Questions};
pub use self::queues::QueryEnd;

/// A query to be asked: [`Gossip::query`](crate::Gossip::query) returns it, and [`ask`](Self::ask) asks it.
///
/// It asks all live members at first, this node included, for 5 seconds. Those that read
/// [`Questions`] of this topic answer or decline. All others decline by themselves.
///
/// ```no_run
/// use std::time::Duration;
///
/// use gossip_driver::api::{CommandError, Gossip, QueryEnd};
///
/// async fn run(gossip: Gossip) -> Result<(), CommandError> {
///     let query = gossip.query("disk?").filter(|member| member.tag("zone") == Some("a"));
///     let mut answers = query.within(Duration::from_secs(1)).ask()?;
///     while let Some((member, free)) = answers.next().await { // on a plain thread: `answers.wait()`
///         println!("{member}: {}", free.escape_ascii());
///     }
///     match answers.end() {
///         Some(QueryEnd::Finished { declined, silent, .. }) => {
///             println!("{declined} have no disk, and {silent:?} are silent");
///         }
///         _ => println!("answers may be missing"),
///     }
///     Ok(())
/// }
/// ```
#[must_use = "nothing is asked before `ask`"]
#[derive(Clone)]
pub struct Query {
    engine: Arc<Engine>,
    topic: Topic,
    payload: Vec<u8>,
    targets: Targets,
    timeout: Duration,
}

impl Query {
    /// Time after which a query ends if [`within`](Self::within) sets no other: 5 seconds.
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

    /// Sets the payload of the question, empty at first. It must fit into a datagram.
    pub fn payload(mut self, payload: impl AsRef<[u8]>) -> Self {
        self.payload = payload.as_ref().to_vec();
        self
    }

    /// Asks all live members, this node included. This is the default.
    pub fn all(mut self) -> Self {
        self.targets = Targets::All;
        self
    }

    /// Asks up to `count` live members at random, without this node.
    pub fn random(mut self, count: usize) -> Self {
        self.targets = Targets::Random(count);
        self
    }

    /// Asks these members, as far as they are live.
    pub fn members(mut self, members: impl IntoIterator<Item = NodeId>) -> Self {
        self.targets = Targets::Members(members.into_iter().collect());
        self
    }

    /// Asks the members that are live at this call and that `pick` accepts, by their tags or metadata for
    /// instance. It follows the rules of [`Gossip::read`](crate::Gossip::read): `pick` may ask nodes, but not command
    /// them.
    ///
    /// To pick members by their keys, combine [`members`](Self::members) with [`Gossip::read`](crate::Gossip::read):
    ///
    /// ```no_run
    /// # use gossip_driver::api::{CommandError, Gossip};
    /// # fn run(gossip: Gossip) -> Result<(), CommandError> {
    /// let leaders = gossip.read(|node| {
    ///     let leads = |id: &_| node.keys().get(id, b"leads").is_some();
    ///     node.live_members().map(|member| member.id()).filter(leads).collect::<Vec<_>>()
    /// });
    /// let answers = gossip.query("disk?").members(leaders).ask()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Panics
    ///
    /// `pick` commands this node.
    pub fn filter(self, mut pick: impl FnMut(&Member) -> bool) -> Self {
        let picked: Vec<NodeId> = self.engine.read(|node| {
            node.live_members().filter(|member| pick(member)).map(Member::id).collect()
        });
        self.members(picked)
    }

    /// Sets the time after which the query ends at the latest.
    pub fn within(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Asks the members.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`] with the limit of the payload; [`Busy`](CommandError::Busy) if 64
    /// queries of this node are open; [`Stopped`](CommandError::Stopped).
    pub fn ask(self) -> Result<Answers, CommandError> {
        let Self { engine, topic, payload, targets, timeout } = self;
        let id = engine.ask(topic, &payload, &targets, timeout)?;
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
