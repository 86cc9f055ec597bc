//! Events, as returned by [`Node::poll_event`](crate::Node::poll_event).

mod detector;
mod join;
mod key;
mod local;
mod member;
mod message;
pub(crate) mod query;
pub(crate) mod seal;
pub(crate) mod topic;
mod verdict;

use core::fmt::{self, Debug, Display};

pub use detector::DetectorEvent;
pub use join::{JoinError, JoinEvent, JoinId};
pub use key::KeyEvent;
pub use local::LocalEvent;
pub use member::MemberEvent;
pub use message::{MessageEvent, SendId};
pub use query::{QueryEvent, QueryId, QuestionId};
pub use seal::SealEvent;
pub use topic::TopicEvent;
#[cfg(target_has_atomic = "ptr")]
pub use topic::TopicMessage;
pub use verdict::{ConnectionOutcome, FailedProbe, Verdict};

use crate::NodeId;
use crate::journal::kept::KEPT_OVERHEAD;
use crate::journal::origin::CompleteMessage;
use crate::util::event_queue::Queued;
use crate::util::text::Count;

/// An event returned by [`Node::poll_event`](crate::Node::poll_event).
///
/// A member in an event is a snapshot from the time of the event. Use [`Node::member`](crate::Node::member) for its
/// current state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Event<A> {
    /// A change in the member list.
    Member(MemberEvent<A>),
    /// A change in this node's connectivity, or a network or clock problem.
    Detector(DetectorEvent),
    /// The outcome of a join.
    Join(JoinEvent<A>),
    /// An incoming direct message, or the outcome of a reliable send.
    Message(MessageEvent),
    /// A message or a gap on a topic, or the end of backpressure.
    Topic(TopicEvent),
    /// An incoming query or call, or the progress of an outgoing one.
    Query(QueryEvent),
    /// A change in the key-value store.
    Key(KeyEvent),
    /// A change in the keyring.
    Seal(SealEvent),
    /// An event about this node itself.
    Local(LocalEvent<A>),
    /// The event queue overflowed, and events were dropped.
    ///
    /// The dropped events either carried payloads, or were newer than all the events returned before this one. Read the
    /// current state from the node to resynchronise. If a publisher is waiting for [`TopicEvent::Ready`], let it retry,
    /// because that event may have been dropped.
    Lagged {
        /// The number of events dropped since the previous `Lagged` event.
        lost: u64,
    },
}

/// Writes one human-readable line, such as `2f02fd80 failed and is dead, at 127.0.0.1:7946, suspected by 9c1e55aa`. The
/// wording may change in any release.
impl<A: Debug> Display for Event<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(event) => Display::fmt(event, f),
            Self::Detector(event) => Display::fmt(event, f),
            Self::Join(event) => Display::fmt(event, f),
            Self::Message(event) => Display::fmt(event, f),
            Self::Topic(event) => Display::fmt(event, f),
            Self::Query(event) => Display::fmt(event, f),
            Self::Key(event) => Display::fmt(event, f),
            Self::Seal(event) => Display::fmt(event, f),
            Self::Local(event) => Display::fmt(event, f),
            Self::Lagged { lost } => write!(f, "{} lost", Count(*lost, "event")),
        }
    }
}

/// A queued event. A topic message is converted to its public form only when the application polls it.
#[derive(Clone, Debug)]
pub(crate) enum Report<A> {
    Event(Event<A>),
    Message(NodeId, CompleteMessage),
}

impl<A> From<Report<A>> for Event<A> {
    fn from(report: Report<A>) -> Self {
        match report {
            Report::Event(event) => event,
            Report::Message(
                origin,
                CompleteMessage { topic, number: sequence, hops, payload, .. },
            ) => {
                let payload = payload.into_vec();
                Self::Topic(TopicEvent::Published { topic, origin, sequence, hops, payload })
            }
        }
    }
}

impl<A> Queued for Report<A> {
    const MIN_BROADCAST: usize = KEPT_OVERHEAD;

    fn lagged(lost: u64) -> Self {
        Self::Event(Event::Lagged { lost })
    }

    fn is_broadcast(&self) -> bool {
        matches!(self, Self::Message(..))
    }

    fn payload_len(&self) -> Option<usize> {
        match self {
            Self::Message(_, whole) => Some(whole.payload.len()),
            Self::Event(
                Event::Message(MessageEvent::Received { payload, .. })
                | Event::Query(
                    QueryEvent::Asked { payload, .. } | QueryEvent::Answered { payload, .. },
                ),
            ) => Some(payload.len()),
            Self::Event(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec::Vec;

    use super::*;
    use crate::util::event_queue::EventQueue;
    use crate::{Config, Epoch, Instant, Local, Node, Topic};

    /// The queue of a node, as its application sees it.
    struct Queue(EventQueue<Report<u16>>);

    impl Queue {
        fn new(capacity: usize, max_bytes: usize) -> Self {
            Self(EventQueue::new(capacity, max_bytes))
        }

        fn push(&mut self, event: Event<u16>) -> bool {
            self.0.push(Report::Event(event))
        }

        fn pop(&mut self) -> Option<Event<u16>> {
            self.0.pop().map(Event::from)
        }
    }

    fn forgotten(id: u128) -> Event<u16> {
        Event::Member(MemberEvent::Forgotten { id: NodeId::from_u128(id) })
    }

    #[test]
    fn full_queue_reports_loss_after_kept_events() {
        let mut queue = Queue::new(2, 10);
        for id in 0..5 {
            queue.push(forgotten(id));
        }
        let drained: Vec<_> = core::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(drained, [forgotten(0), forgotten(1), Event::Lagged { lost: 3 }]);
        assert!(queue.push(Event::Local(LocalEvent::Left)));
    }

    #[test]
    fn queue_limits_total_payload_size() {
        let mut queue = Queue::new(100, 10);
        let from = NodeId::from_u128(0);
        let message = || Event::Message(MessageEvent::Received { from, payload: [7; 6].into() });
        assert_eq!([queue.push(message()), queue.push(message())], [true, false]);
        assert_eq!((queue.pop(), queue.pop()), (Some(message()), Some(Event::Lagged { lost: 1 })));
        assert!(queue.push(message()));
    }

    #[test]
    fn payloads_displace_no_other_event() {
        let mut queue = Queue::new(4, 10);
        let from = NodeId::from_u128(0);
        let message = || Event::Message(MessageEvent::Received { from, payload: [7].into() });
        let kept: Vec<_> = (0..9).map(|_| queue.push(message())).collect();
        assert_eq!(kept, [[true; 2].as_slice(), &[false; 7]].concat());
        let kept: Vec<_> = (0..5).map(|id| queue.push(forgotten(id))).collect();
        assert_eq!(kept, [true, true, true, true, false]);
        let drained: Vec<_> = core::iter::from_fn(|| queue.pop()).collect();
        let others = (0..4).map(forgotten);
        let expected = [message(), message()].into_iter().chain(others);
        assert_eq!(drained, expected.chain([Event::Lagged { lost: 8 }]).collect::<Vec<_>>());
        assert!(queue.push(message()) && queue.push(forgotten(0)));
    }

    #[test]
    fn display_uses_the_singular_for_a_count_of_one() {
        let topic = Topic::new("deploy");
        let origin = NodeId::from_u128(7 << 96);
        let gap = TopicEvent::Gap { topic, origin, first: 3, last: 3 };
        assert!(gap.to_string().starts_with("missed message 3 from 00000007"), "{gap}");
        let lagged = [1, 2].map(|lost| Event::<u32>::Lagged { lost }.to_string());
        assert_eq!(lagged, ["1 event lost", "2 events lost"]);
    }

    #[test]
    fn join_display_counts_addresses() {
        let finished = |count| {
            let outcomes = (0..count).map(|address| (address, Err(JoinError::NoAnswer))).collect();
            JoinEvent::Finished { id: JoinId(0), outcomes }.to_string()
        };
        assert_eq!(finished(1), "join finished: joined through 0 of 1 address");
        assert_eq!(finished(6), "join finished: joined through 0 of 6 addresses");
    }

    #[test]
    fn failure_lists_the_suspecting_members() {
        let local = Local::new(NodeId::from_u128(9), Epoch::default(), 1_u32);
        let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        for (count, end) in [
            (1, ", suspected by 00000001"),
            (2, ", suspected by 00000001 and 00000002"),
            (3, ", suspected by 00000001, 00000002 and 00000003"),
        ] {
            let accusers = (1..=count).map(|id| NodeId::from_u128(id << 96)).collect();
            let why = Verdict {
                accusers,
                suspected: Instant::ORIGIN,
                declared: None,
                probe: None,
                presumed: false,
            };
            let failed = MemberEvent::Failed { member: node.local().clone(), why };
            assert!(failed.to_string().ends_with(end), "{failed}");
        }
    }
}
