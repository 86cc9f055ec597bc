//! Queues for responses to this node's queries, and for incoming queries.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gossip_core::events::{QueryId, QuestionId};
use gossip_core::{Instant, NodeId, Timeout, Topic};

/// Bytes of unread responses that a query buffers. An empty buffer accepts a response of any size.
const MAX_BYTES: usize = 4 << 20;

/// Bytes that a response counts as, besides its payload.
const OVERHEAD: usize = 128;

/// Maximum number of incoming queries queued per topic.
pub(crate) const MAX_QUESTIONS: usize = 1_024;

/// A responder and its response.
pub(crate) type Answer = (NodeId, Vec<u8>);

/// How a query ended, returned by [`Answers::end`](crate::queries::Answers::end).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueryEnd {
    /// Every target responded, declined, died or left, or the timeout expired.
    Finished {
        /// The number of members that responded.
        answered: usize,
        /// The number of members that declined.
        declined: usize,
        /// The members that neither responded nor declined, sorted by id.
        silent: Vec<NodeId>,
        /// The members whose responses were dropped because the buffer was full.
        missed: Vec<NodeId>,
    },
    /// The node's event queue overflowed (logged as "events lost"), so responses may be missing.
    Lagged,
    /// The node has stopped.
    Stopped,
}

/// An incoming query that has not been read yet.
pub(crate) struct QueuedQuestion {
    pub(crate) id: QuestionId,
    pub(crate) from: NodeId,
    pub(crate) payload: Vec<u8>,
    pub(crate) timeout: Timeout,
}

/// The unread responses to one query.
#[derive(Default)]
struct Answers {
    answers: VecDeque<Answer>,
    bytes: usize,
    missed: Vec<NodeId>,
    end: Option<QueryEnd>,
}

/// The unread incoming queries on one topic.
#[derive(Default)]
struct Questions {
    readers: usize,
    waiting: VecDeque<QueuedQuestion>,
    /// Bytes received since expired queries were last dropped.
    new_bytes: usize,
    /// When a query last expired, or was about to.
    last_timeout: Option<Instant>,
    last_read: Option<Instant>,
    /// The time between two reads while queries wait. It is smoothed, because one slow job is no overload.
    service_time: Duration,
}

/// The queues of all responses and incoming queries.
#[derive(Default)]
pub(crate) struct QueryQueues {
    answers: BTreeMap<QueryId, Answers>,
    questions: BTreeMap<Topic, Questions>,
    /// The number of incoming queries that ended before they were read, until the engine takes it.
    pub(crate) expired: u64,
}

impl QueryQueues {
    /// Creates the response buffer for a query.
    pub(crate) fn open(&mut self, id: QueryId) {
        self.answers.insert(id, Answers::default());
    }

    /// Drops a query's response buffer.
    pub(crate) fn close(&mut self, id: QueryId) {
        self.answers.remove(&id);
    }

    /// Buffers a response, or records its sender as missed if the buffer is full.
    pub(crate) fn answered(&mut self, id: QueryId, from: NodeId, payload: Vec<u8>) {
        let Some(queue) = self.answers.get_mut(&id).filter(|queue| queue.end.is_none()) else {
            return;
        };
        let weight = OVERHEAD + payload.len();
        if queue.answers.is_empty() || queue.bytes + weight <= MAX_BYTES {
            queue.bytes += weight;
            queue.answers.push_back((from, payload));
        } else {
            queue.missed.push(from);
        }
    }

    pub(crate) fn finished(
        &mut self,
        id: QueryId,
        answered: usize,
        declined: usize,
        silent: Vec<NodeId>,
    ) {
        if let Some(queue) = self.answers.get_mut(&id).filter(|queue| queue.end.is_none()) {
            let missed = std::mem::take(&mut queue.missed);
            queue.end = Some(QueryEnd::Finished { answered, declined, silent, missed });
        }
    }

    /// Ends all queries, since the node has lost events. Returns those that were open.
    pub(crate) fn lost(&mut self) -> Vec<QueryId> {
        let mut ended = Vec::new();
        for (&id, queue) in &mut self.answers {
            if queue.end.is_none() {
                queue.end = Some(QueryEnd::Lagged);
                ended.push(id);
            }
        }
        ended
    }

    pub(crate) fn pop_answer(&mut self, id: QueryId) -> Option<Answer> {
        let queue = self.answers.get_mut(&id)?;
        let answer = queue.answers.pop_front()?;
        queue.bytes -= OVERHEAD + answer.1.len();
        Some(answer)
    }

    /// Returns how a query ended, or `None` while it is open.
    pub(crate) fn end(&self, id: QueryId) -> Option<&QueryEnd> {
        self.answers.get(&id)?.end.as_ref()
    }

    /// Adds a receiver for the queries on a topic.
    pub(crate) fn add_reader(&mut self, topic: Topic) {
        self.questions.entry(topic).or_default().readers += 1;
    }

    /// Removes a receiver. Returns the unread queries if it was the topic's last.
    pub(crate) fn remove_reader(&mut self, topic: Topic) -> Option<VecDeque<QueuedQuestion>> {
        let questions = self.questions.get_mut(&topic)?;
        questions.readers -= 1;
        if questions.readers > 0 {
            return None;
        }
        self.questions.remove(&topic).map(|questions| questions.waiting)
    }

    /// Queues an incoming query. Returns a query to decline: the oldest if the queue is full, or this one if the topic
    /// has no receiver.
    pub(crate) fn asked(&mut self, topic: Topic, question: QueuedQuestion) -> Option<QuestionId> {
        let Some(Questions { waiting, new_bytes, .. }) = self.questions.get_mut(&topic) else {
            return Some(question.id);
        };
        *new_bytes += question.payload.len();
        waiting.push_back(question);
        if waiting.len() <= MAX_QUESTIONS {
            return None;
        }
        waiting.pop_front().map(|oldest| oldest.id)
    }

    /// Drops expired queries if the queue is full or many bytes have arrived. The core bounds only the open ones.
    pub(crate) fn drop_ended(&mut self, topic: Topic, is_open: impl Fn(&QuestionId) -> bool) {
        let Some(questions) = self.questions.get_mut(&topic) else { return };
        if questions.new_bytes > MAX_BYTES || questions.waiting.len() >= MAX_QUESTIONS {
            let before = questions.waiting.len();
            questions.waiting.retain(|question| is_open(&question.id));
            self.expired += (before - questions.waiting.len()) as u64;
            questions.new_bytes = 0;
        }
    }

    /// Takes the next query whose sender is not held back, dropping expired queries on the way. That is the oldest,
    /// unless the queue is [overloaded](Timeout::shows_overload).
    pub(crate) fn pop_question(
        &mut self,
        now: Instant,
        topic: Topic,
        is_open: impl Fn(&QuestionId) -> bool,
        mut is_held_back: impl FnMut(NodeId) -> bool,
    ) -> Option<QueuedQuestion> {
        let Questions { waiting, last_timeout, last_read, service_time, .. } =
            self.questions.get_mut(&topic)?;
        loop {
            let mut is_ready = |question: &QueuedQuestion| !is_held_back(question.from);
            let mut index = waiting.iter().position(&mut is_ready)?;
            let oldest = &waiting[index];
            // A serial reader answers too late long before any query expires in its queue.
            if oldest.timeout.deadline < now + *service_time {
                *last_timeout = Some(now);
            }
            if oldest.timeout.shows_overload(now, *last_timeout, *service_time)
                && is_open(&oldest.id)
            {
                index = waiting.iter().rposition(is_ready)?;
            }
            let busy_since = last_read.unwrap_or(now).max(oldest.timeout.start);
            let question = waiting.remove(index)?;
            if is_open(&question.id) {
                *service_time = (*service_time * 7 + now.saturating_duration_since(busy_since)) / 8;
                *last_read = Some(now);
                return Some(question);
            }
            // An early cancellation is no sign of overload.
            if question.timeout.is_half_used(now) {
                self.expired += 1;
                *last_timeout = Some(now);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use gossip_core::{Config, Epoch, Event, Local, QueryEvent, Targets};

    use super::*;
    use crate::Node;

    const SECOND: Duration = Duration::from_secs(1);

    fn member(number: u128) -> NodeId {
        NodeId::from_u128(number)
    }

    /// Returns the ids of a query and of its question, which a node asks itself.
    fn ids() -> (QueryId, QuestionId) {
        let address = SocketAddr::from(([10, 0, 0, 1], 1));
        let local = Local::new(member(1), Epoch::default(), address);
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let topic = Topic::new("disk?");
        node.accept_queries(topic);
        let query = node.query(Instant::ORIGIN, topic, b"", &Targets::All, SECOND).unwrap();
        match node.poll_event() {
            Some(Event::Query(QueryEvent::Asked { question, .. })) => (query, question),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn slow_reader_learns_which_responses_it_missed() {
        let (query, _) = ids();
        let mut queues = QueryQueues::default();
        queues.open(query);
        for (number, len) in [(1, MAX_BYTES), (2, 1), (3, 1)] {
            queues.answered(query, member(number), vec![7; len]);
        }
        assert_eq!(queues.pop_answer(query).unwrap().0, member(1));
        queues.answered(query, member(4), vec![7; MAX_BYTES - 2 * OVERHEAD - 1]);
        queues.answered(query, member(5), vec![7; 1]);
        queues.answered(query, member(6), Vec::new());
        queues.finished(query, 6, 1, vec![member(9)]);
        queues.answered(query, member(7), Vec::new());
        let from: Vec<_> =
            std::iter::from_fn(|| queues.pop_answer(query)).map(|answer| answer.0).collect();
        assert_eq!(from, [4, 5].map(member));
        let (silent, missed) = (vec![member(9)], [2, 3, 6].map(member).to_vec());
        let end = QueryEnd::Finished { answered: 6, declined: 1, silent, missed };
        assert_eq!(queues.end(query), Some(&end));
        queues.close(query);
        assert!(queues.answers.is_empty());
    }

    #[test]
    fn full_queue_declines_the_oldest_query() {
        let (_, id) = ids();
        let (mut queues, topic) = (QueryQueues::default(), Topic::new("disk?"));
        let waiting = |number| QueuedQuestion {
            id,
            from: member(number),
            payload: Vec::new(),
            timeout: Timeout { start: Instant::ORIGIN, deadline: Instant::from_micros(u64::MAX) },
        };
        assert_eq!(queues.asked(topic, waiting(1)), Some(id), "nobody reads it");
        queues.add_reader(topic);
        let returned = |number| queues.asked(topic, waiting(number)).is_some();
        let returned = (1..=MAX_QUESTIONS as u128 + 1).map(returned);
        assert_eq!(returned.filter(|returned| *returned).count(), 1);
        assert_eq!(
            queues.pop_question(Instant::ORIGIN, topic, |_| true, |_| false).unwrap().from,
            member(2)
        );
        let held_back =
            queues.pop_question(Instant::ORIGIN, topic, |_| true, |asker| asker == member(3));
        assert_eq!(held_back.unwrap().from, member(4));
        assert_eq!(queues.remove_reader(topic).unwrap().len(), MAX_QUESTIONS - 2);
        assert!(queues.questions.is_empty());
    }
}
