//! What was published in a run, what each process reported, and who could reach whom.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The time between two samples of who can reach whom.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// An event of a subscriber.
pub(crate) enum Report {
    /// The message with this index in the history.
    Message(usize),
    Gap(Gap),
    /// The gap from 0 to 0: the member has forgotten publishers.
    Forgot {
        topic: usize,
    },
}

impl Report {
    pub(crate) fn message(payload: &[u8]) -> Self {
        let index = payload.first_chunk().expect("the run has published the payload");
        Self::Message(u32::from_le_bytes(*index) as usize)
    }
}

pub(crate) struct Gap {
    pub(crate) publisher: usize,
    /// The number of the publisher's restarts before these messages, if the event reveals it.
    pub(crate) generation: Option<usize>,
    pub(crate) topic: usize,
    pub(crate) numbers: RangeInclusive<u64>,
}

pub(super) struct Message {
    /// The index of the process that published it.
    pub(super) process: usize,
    pub(super) topic: usize,
    pub(super) sequence: u64,
    pub(super) len: usize,
    pub(super) at: Duration,
}

/// One generation of a member.
#[derive(Default)]
pub(super) struct Process {
    pub(super) member: usize,
    pub(super) generation: usize,
    /// The index of the first message that was accepted after its start.
    pub(super) first_expected: usize,
    pub(super) ended: Option<Duration>,
    /// The time of each reported message, by its index.
    pub(super) messages: BTreeMap<usize, Duration>,
    pub(super) gaps: Vec<(Duration, Gap)>,
    /// By topic: when it last reported that it has forgotten publishers.
    pub(super) forgot: BTreeMap<usize, Duration>,
    /// The messages that it reported twice, or after a later one.
    pub(super) out_of_order: Vec<usize>,
    /// The latest message of each ordered stream: a publisher and a topic on a node, a generation in a swarm.
    latest: BTreeMap<(usize, usize), usize>,
}

/// Who could reach whom at one time.
#[derive(Clone)]
pub(super) struct Sample {
    /// By member: the id of its connected component.
    pub(super) groups: Vec<usize>,
    /// A node with an unreachable address. It can fetch messages, but no member can fetch from it.
    pub(super) unreachable: Option<usize>,
    /// By member: the index of the first message that it can fetch. For a leaf, that is the first one that was
    /// published after one of its hubs started. For any other member it is zero.
    pub(super) first_fetchable: Vec<usize>,
}

impl Sample {
    pub(super) fn can_fetch(&self, subscriber: usize, holder: usize, message: usize) -> bool {
        self.groups[subscriber] == self.groups[holder]
            && self.unreachable != Some(holder)
            && self.first_fetchable[subscriber] <= message
    }
}

pub(super) struct History {
    pub(super) are_nodes: bool,
    pub(super) now: Duration,
    pub(super) messages: Vec<Message>,
    pub(super) processes: Vec<Process>,
    /// By member: the index of its process.
    pub(super) current: Vec<usize>,
    /// One for each [`SAMPLE_INTERVAL`].
    pub(super) samples: Vec<Sample>,
}

impl History {
    pub(super) fn new(members: usize, are_nodes: bool) -> Self {
        Self {
            are_nodes,
            now: Duration::ZERO,
            messages: Vec::new(),
            processes: (0..members)
                .map(|member| Process { member, ..Process::default() })
                .collect(),
            current: (0..members).collect(),
            samples: Vec::new(),
        }
    }

    pub(super) fn wants_sample(&self) -> bool {
        SAMPLE_INTERVAL * self.samples.len() as u32 <= self.now
    }

    /// Returns a payload that begins with the index of the next message.
    pub(super) fn next_payload(&self, len: usize) -> Vec<u8> {
        let mut payload = (self.messages.len() as u32).to_le_bytes().to_vec();
        payload.resize(len, 0);
        payload
    }

    pub(super) fn on_published(&mut self, member: usize, topic: usize, sequence: u64, len: usize) {
        let process = self.current[member];
        self.messages.push(Message { process, topic, sequence, len, at: self.now });
    }

    /// Records that a member's process publishes and reports nothing from now on.
    pub(super) fn on_end(&mut self, member: usize) {
        self.processes[self.current[member]].ended = Some(self.now);
    }

    pub(super) fn on_restart(&mut self, member: usize) {
        self.on_end(member);
        let before = std::mem::replace(&mut self.current[member], self.processes.len());
        let generation = self.processes[before].generation + 1;
        let first_expected = self.messages.len();
        self.processes.push(Process { member, generation, first_expected, ..Process::default() });
    }

    pub(super) fn on_report(&mut self, member: usize, report: Report) {
        let subscriber = self.current[member];
        match report {
            Report::Message(index) => {
                let Message { process, topic, .. } = self.messages[index];
                let source = if self.are_nodes { self.processes[process].member } else { process };
                let subscriber = &mut self.processes[subscriber];
                let latest = subscriber.latest.entry((source, topic)).or_default();
                let is_duplicate = subscriber.messages.insert(index, self.now).is_some();
                if is_duplicate || *latest > index {
                    subscriber.out_of_order.push(index);
                }
                *latest = index.max(*latest);
            }
            Report::Gap(gap) => self.processes[subscriber].gaps.push((self.now, gap)),
            Report::Forgot { topic } => {
                self.processes[subscriber].forgot.insert(topic, self.now);
            }
        }
    }
}
