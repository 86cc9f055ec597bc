//! A leaderless job scheduler, in which each node runs the jobs that hash to it among the live members.
//!
//! This distributes work but is not a lock: a job runs twice while nodes disagree about the member list, as they do
//! during a partition. A job that must never run twice needs a lease; see [`Cx::acquire_lease`].

use std::collections::BTreeSet;

use gossip_core::{Event, MemberEvent, NodeId};
use gossip_sim::{App, Cx};

/// The number of jobs. Once the member lists converge, each job runs on exactly one node.
pub(crate) const JOBS: u64 = 8;

/// How a scheduler tracks the members.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Follow {
    /// Maintain a member set from events. This has the planted bug: it ignores that a suspect can refute.
    Events,
    /// Read the node's member list on every event.
    Table,
}

/// The scheduler on one node.
pub(crate) struct Scheduler {
    follow: Follow,
    members: BTreeSet<NodeId>,
    pub(crate) jobs: BTreeSet<u64>,
}

impl Scheduler {
    pub(crate) fn new(follow: Follow, cx: &mut Cx<'_>) -> Self {
        let mut scheduler = Self { follow, members: [cx.id()].into(), jobs: BTreeSet::new() };
        scheduler.take_jobs(cx);
        scheduler
    }

    /// Starts the jobs that hash to this node, and stops all others.
    fn take_jobs(&mut self, cx: &mut Cx<'_>) {
        let own = cx.id();
        let jobs: BTreeSet<u64> =
            (0..JOBS).filter(|&job| owner(job, &self.members) == Some(own)).collect();
        if jobs != self.jobs {
            cx.note(format!("runs {jobs:?}"));
            self.jobs = jobs;
        }
    }

    fn apply_event(&mut self, event: &Event<u32>) {
        let Event::Member(event) = event else { return };
        match event {
            MemberEvent::Up { member } => {
                self.members.insert(member.id());
            }
            // Reassign a suspect's jobs without waiting until it is marked as dead.
            MemberEvent::Suspected { member }
            | MemberEvent::Failed { member, .. }
            | MemberEvent::Left { member } => {
                self.members.remove(&member.id());
            }
            _ => {}
        }
    }

    fn read_member_list(&mut self, cx: &Cx<'_>) {
        let live = cx.node().members().filter(|member| member.status().is_live());
        self.members = live.map(|member| member.id()).collect();
    }
}

impl App for Scheduler {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        match self.follow {
            Follow::Events => self.apply_event(event),
            Follow::Table => self.read_member_list(cx),
        }
        self.take_jobs(cx);
    }
}

/// Returns the owner of a job by rendezvous hashing. Nodes with the same member list agree, and a change moves only the
/// jobs of the members that changed.
fn owner(job: u64, members: &BTreeSet<NodeId>) -> Option<NodeId> {
    members.iter().copied().max_by_key(|id| score(job, *id))
}

/// Hashes a job and a member, using FNV-1a with an extra shift that mixes the high bits into the low ones.
fn score(job: u64, id: NodeId) -> u64 {
    const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x0100_0000_01b3;

    let mut hash = FNV_OFFSET_BASIS;
    for &byte in id.as_bytes().iter().chain(&job.to_le_bytes()) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
        hash ^= hash >> 29;
    }
    hash
}
