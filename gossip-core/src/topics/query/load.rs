//! Admission control: tracks the resources of incoming queries and calls per node, topic and member.

use crate::events::query::QuestionId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;
use crate::{Instant, NodeId, Topic};

/// Number of calls of one member that are open or whose responses are unacknowledged.
const MAX_CALLS_PER_MEMBER: usize = 256;

/// Bytes of open queries at which further large ones wait. One member or one topic may use half.
const MAX_BYTES: usize = 32 << 20;

/// Bytes up to which a query or a response counts as small: about a datagram.
pub(super) const MAX_SMALL: usize = 1_500;

/// The queries that are subject to the same limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Flow {
    pub(super) from: NodeId,
    pub(super) topic: Topic,
    pub(super) is_call: bool,
    pub(super) is_large: bool,
}

impl Flow {
    pub(super) fn is_lease(self) -> bool {
        self.topic == Topic::LEASES && !self.is_call
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Scope {
    Node,
    Topic(Topic),
    Member(NodeId),
}

/// The resources that one query uses, or the total of a scope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) open_queries: usize,
    pub(super) open_calls: usize,
    /// The calls that are open or whose responses are unacknowledged.
    pub(super) calls: usize,
    pub(super) bytes: usize,
}

/// The usage of the queries whose requesters still wait.
#[derive(Clone, Debug)]
pub(super) struct Load {
    queries: Deadlines<QuestionId, (Topic, Usage)>,
    totals: IndexMap<Scope, Usage>,
    /// Number of open queries and calls. Lease queries count only towards their own topic, which has the same limit.
    max_open: usize,
    /// Whether a waiting query may have become admissible.
    pub(super) may_have_room: bool,
}

impl Load {
    pub(super) fn new(max_open: usize, secret: HashKey) -> Self {
        Self {
            queries: Deadlines::new(secret),
            totals: IndexMap::new(secret),
            max_open,
            may_have_room: false,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queries.len()
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.queries.next()
    }

    /// Sets a query's usage, which expires at its deadline.
    pub(super) fn set(&mut self, id: QuestionId, topic: Topic, usage: Usage, deadline: Instant) {
        if self.queries.get(&id) != Some(&(topic, usage)) {
            self.remove(id);
            if usage == Usage::default() {
                return;
            }
            self.update_totals(id.from, topic, usage, usize::saturating_add);
        }
        self.queries.set(id, deadline, (topic, usage));
    }

    pub(super) fn remove(&mut self, id: QuestionId) {
        if let Some((topic, usage)) = self.queries.remove(&id) {
            self.update_totals(id.from, topic, usage, usize::saturating_sub);
            self.may_have_room = true;
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        while self.next_expiry().is_some_and(|deadline| deadline <= now)
            && let Some(id) = self.queries.first()
        {
            self.remove(id);
        }
    }

    fn update_totals(
        &mut self,
        from: NodeId,
        topic: Topic,
        usage: Usage,
        apply: fn(usize, usize) -> usize,
    ) {
        let scopes = [Scope::Topic(topic), Scope::Node, Scope::Member(from)];
        let is_lease = topic == Topic::LEASES && usage.calls == 0;
        for &scope in if is_lease { &scopes[..1] } else { &scopes } {
            let total = self.totals.get_or_insert(scope, Usage::default());
            total.open_queries = apply(total.open_queries, usage.open_queries);
            total.open_calls = apply(total.open_calls, usage.open_calls);
            total.calls = apply(total.calls, usage.calls);
            total.bytes = apply(total.bytes, usage.bytes);
            if *total == Usage::default() {
                self.totals.remove(&scope);
            }
        }
    }

    fn total(&self, scope: Scope) -> Usage {
        self.totals.get(&scope).copied().unwrap_or_default()
    }

    pub(super) fn of_member(&self, member: NodeId) -> Usage {
        self.total(Scope::Member(member))
    }

    pub(super) fn has_room(&self, flow: Flow) -> bool {
        let topic = self.total(Scope::Topic(flow.topic));
        if flow.is_lease() {
            return topic.open_queries < self.max_open && topic.bytes < MAX_BYTES / 2;
        }
        let node = self.total(Scope::Node);
        let member = self.of_member(flow.from);
        let fits_bytes = node.bytes < MAX_BYTES && topic.bytes.max(member.bytes) < MAX_BYTES / 2;
        // Slow handlers must leave room for queries and other topics.
        let fits_call = node.open_calls < with_reserve(self.max_open / 4 * 3, member.open_calls)
            && topic.open_calls < with_reserve(self.max_open / 2, member.open_calls)
            && node.calls < with_reserve(4 * self.max_open, member.calls)
            && member.calls < MAX_CALLS_PER_MEMBER;
        node.open_queries + node.open_calls < self.max_open
            && (fits_bytes || !flow.is_large)
            && (fits_call || !flow.is_call)
    }
}

/// Raises a limit for a member that uses none of it, so that stalled callers do not lock that member out.
fn with_reserve(limit: usize, used_by_member: usize) -> usize {
    if used_by_member == 0 { limit + limit / 8 } else { limit }
}
