//! Everything that the nodes published and reported, and the invariants of that history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_core::{Instant, Stats, TopicEvent};

use super::{HOSTS, Outcome, TOPICS, host_with, number_of};

/// Payloads above this length cannot fit into one of the run's datagrams.
const LARGE_PAYLOAD: usize = 400;

/// A message that a host published.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub(super) host: usize,
    /// The number of the host's generation.
    pub(super) generation: usize,
    pub(super) topic: usize,
    pub(super) ordered: bool,
    pub(super) sequence: u64,
    pub(super) len: usize,
    pub(super) at: Instant,
}

/// A host in its current generation: what it subscribes to, and what it has reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    /// The number of generations that have begun.
    pub(super) generations: usize,
    started: Instant,
    /// When the current subscription to each topic began.
    subscribed: [Option<Instant>; TOPICS],
    /// The indices of the reported messages.
    reported: BTreeSet<usize>,
    /// The last sequence number of ordered messages, by origin, its generation, and topic.
    last: BTreeMap<(usize, usize, usize), u64>,
    gaps: Vec<Gap>,
    /// For each topic, the number of messages that were published before the host's last gap from 0 to 0.
    forgotten: [usize; TOPICS],
}

#[derive(Clone, Copy, Debug)]
struct Gap {
    origin: usize,
    topic: usize,
    first: u64,
    last: u64,
}

impl Gap {
    fn contains(&self, number: u64) -> bool {
        (self.first..=self.last).contains(&number)
    }
}

/// The history of a run.
#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) messages: Vec<Message>,
    pub(super) hosts: [Host; HOSTS],
    began: Instant,
    reported: usize,
    gaps: usize,
    large: usize,
}

impl History {
    pub(super) fn new(now: Instant) -> Self {
        let hosts = std::array::from_fn(|_| Host::default());
        Self { messages: Vec::new(), hosts, began: now, reported: 0, gaps: 0, large: 0 }
    }

    /// Returns how long the run has lasted.
    pub(super) fn elapsed(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.began)
    }

    pub(super) fn outcome(&self, stats: Vec<Stats>) -> Outcome {
        Outcome { stats, reported: self.reported, gaps: self.gaps, large: self.large }
    }

    /// Begins a generation of a host.
    pub(super) fn begin(&mut self, host: usize, now: Instant) {
        let generations = self.hosts[host].generations + 1;
        self.hosts[host] = Host { generations, started: now, ..Host::default() };
    }

    pub(super) fn subscribe(&mut self, host: usize, topic: usize, now: Instant) {
        self.hosts[host].subscribed[topic].get_or_insert(now);
    }

    pub(super) fn unsubscribe(&mut self, host: usize, topic: usize) {
        self.hosts[host].subscribed[topic] = None;
    }

    /// Records an event, and checks that it matches what was published. A host that `remembers` all origins must also
    /// report each message at most once, and in order.
    pub(super) fn record(&mut self, host: usize, event: &TopicEvent, remembers: bool) {
        match *event {
            TopicEvent::Published { topic, origin, sequence, ref payload, .. } => {
                let number = self.number(payload);
                let message = self.messages[number];
                let reported = (host_with(origin), number_of(topic), sequence);
                assert_eq!(
                    reported,
                    (message.host, message.topic, message.sequence),
                    "message {number}"
                );
                self.reported += 1;
                self.large += usize::from(message.len > LARGE_PAYLOAD);
                if remembers {
                    self.record_message(host, number, message);
                }
            }
            TopicEvent::Gap { topic, origin, first: 0, last: 0 } => {
                assert_eq!(host_with(origin), host, "a gap from 0 to 0 names its reporter");
                self.hosts[host].forgotten[number_of(topic)] = self.messages.len();
            }
            TopicEvent::Gap { topic, origin, first, last } => {
                let origin = host_with(origin);
                let topic = number_of(topic);
                self.gaps += 1;
                if remembers {
                    self.record_gap(host, Gap { origin, topic, first, last });
                }
            }
            _ => {}
        }
    }

    fn record_message(&mut self, host: usize, number: usize, message: Message) {
        let Message { host: origin, generation, topic, sequence, ordered, .. } = message;
        let is_first_generation = self.hosts[origin].generations == 1;
        let Host { reported, last, gaps, .. } = &mut self.hosts[host];
        assert!(reported.insert(number), "host {host} reports {message:?} twice");
        if ordered {
            let last = last.entry((origin, generation, topic)).or_default();
            assert!(*last < sequence, "host {host} reports {message:?} after {last}");
            *last = sequence;
        }
        if is_first_generation {
            let mut gaps = gaps.iter().filter(|gap| (gap.origin, gap.topic) == (origin, topic));
            let gap = gaps.find(|gap| gap.contains(sequence));
            assert!(gap.is_none(), "host {host} reports {message:?} after {gap:?}");
        }
    }

    fn record_gap(&mut self, host: usize, gap: Gap) {
        let Gap { origin, topic, first, last } = gap;
        assert!(first <= last);
        // A gap does not say which generation it belongs to.
        if self.hosts[origin].generations == 1 {
            let Host { reported, gaps, .. } = &self.hosts[host];
            let mut others =
                gaps.iter().filter(|other| (other.origin, other.topic) == (origin, topic));
            let other = others.find(|other| other.first <= last && first <= other.last);
            assert!(other.is_none(), "host {host} reports {gap:?} after {other:?}");
            let mut reported = reported.iter().map(|&number| self.messages[number]);
            let wrong =
                reported.find(|message| message.host == origin && gap.contains(message.sequence));
            assert!(wrong.is_none(), "host {host} reports {gap:?} after {wrong:?}");
        }
        self.hosts[host].gaps.push(gap);
    }

    /// Returns the index of the message with this payload.
    fn number(&self, bytes: &[u8]) -> usize {
        let number = bytes.first_chunk().map(|bytes| u32::from_le_bytes(*bytes) as usize);
        let number = number
            .filter(|&number| number < self.messages.len())
            .expect("the payload was published");
        assert!(
            bytes == payload(number, self.messages[number].len),
            "message {number} is corrupted"
        );
        number
    }

    /// Checks that each host has reported a message or a gap for everything published since it started and subscribed.
    /// Unless `all` is set, a host may have learnt of an origin only after its first messages had expired.
    pub(super) fn check_complete(&self, all: bool) {
        for (number, host) in self.hosts.iter().enumerate() {
            for origin in 0..HOSTS {
                let all = all || origin == number;
                let first_known = if all { 0 } else { self.first_known(host, origin) };
                let due = self.messages.iter().enumerate().filter(|(_, message)| {
                    let since = host.subscribed[message.topic].map(|since| since.max(host.started));
                    (message.host, message.generation) == (origin, self.hosts[origin].generations)
                        && since.is_some_and(|since| message.at > since)
                        && message.sequence > first_known
                });
                for (index, message) in due {
                    let has = host.reported.contains(&index) || self.is_in_gap(host, index);
                    assert!(has, "host {number} reports no message or gap for {message:?}");
                }
            }
        }
    }

    /// Returns the first sequence number of an origin's current generation that a host reported.
    fn first_known(&self, host: &Host, origin: usize) -> u64 {
        let generation = self.hosts[origin].generations;
        let reported = host.reported.iter().map(|&number| self.messages[number]);
        let own =
            reported.filter(|message| (message.host, message.generation) == (origin, generation));
        own.map(|message| message.sequence).min().unwrap_or(u64::MAX)
    }

    /// Returns whether a gap covers one of a message's sequence numbers, or a gap from 0 to 0 followed the message.
    fn is_in_gap(&self, host: &Host, number: usize) -> bool {
        let Message { host: origin, generation, topic, sequence, .. } = self.messages[number];
        let later = self.messages[number + 1..].iter();
        // The sequence numbers of its fragments end before the next message on the topic.
        let mut later = later.filter(|other| {
            (other.host, other.generation, other.topic) == (origin, generation, topic)
        });
        let end = later.next().map_or(u64::MAX, |next| next.sequence);
        let mut gaps = host.gaps.iter().filter(|gap| (gap.origin, gap.topic) == (origin, topic));
        number < host.forgotten[topic] || gaps.any(|gap| gap.first < end && gap.last >= sequence)
    }
}

/// Returns the payload of a message.
pub(super) fn payload(number: usize, len: usize) -> Vec<u8> {
    let mut bytes = (number as u32).to_le_bytes().to_vec();
    bytes.extend((bytes.len()..len).map(|index| (index + number) as u8));
    bytes
}
