//! Joining a cluster, and finding it again after a partition.
//!
//! A node sends its record to all seeds in parallel. One welcome is enough, because anti-entropy fetches the rest.
//! Until the join ends, the node retries the seeds that have not admitted it every `detector.probe_timeout`. A joiner
//! that the seed considers dead learns so from the reply, and retries with a higher incarnation.
//!
//! Afterwards, every `join.reconnect_interval`, the node contacts one dead member or one seed whose address has no live
//! member. Both sides of a partition do this, and the first reply reunites them. A node that is not ready, or has
//! [lost a seed](silence), tries more often.

pub(crate) mod encode;
mod handle;
pub(crate) mod message;
mod silence;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use message::Welcome;
use silence::CALLERS;
pub(crate) use silence::call_interval;

use super::context::{Context, State};
use super::effect::Effect;
use super::round_robin::RoundRobin;
use crate::member::{Slot, Table};
use crate::transport::draft::JoinDraft;
use crate::util::log::debug;
use crate::util::rng::Rng;
use crate::{Address, Config, Event, Instant, JoinError, JoinEvent, JoinId, NodeId, Status};

/// Maximum number of seeds from earlier joins that a node keeps retrying.
const MAX_REMEMBERED: usize = 64;

/// Maximum number of seeds that a node retries at once. Datagrams for hosts that are down stay in the socket buffer for
/// seconds, and more would fill it.
const MAX_RETRIED: usize = 8;

/// Limit on the factor by which a large group thins out a member's attempts, whose seed may be its own alone.
const MAX_GROUPS: usize = 10;

/// Limit on the factor by which the congestion backoff slows a join's retries.
const MAX_RETRY_FACTOR: u32 = 4;

/// The joins in progress, and the seeds that a node keeps contacting.
#[derive(Clone, Debug)]
pub(crate) struct Seeds<A> {
    rng: Rng,
    joins: Vec<Join<A>>,
    join_count: u64,
    /// Addresses that the node contacts as long as no live member is there.
    configured: Vec<A>,
    /// The seeds of earlier joins that did not respond, or did before this node was ready, oldest first. They are
    /// retried like configured seeds.
    remembered: Vec<A>,
    /// The latest seed that has responded to a join.
    joined: Option<A>,
    /// The seeds that are only hints, such as saved peers.
    pub(crate) hints: Vec<A>,
    /// Whether readiness still waits for them.
    pub(crate) awaits_hints: bool,
    /// The nonce of joins on a stream. Polls use its complement, and joins to a seed combine it with the address.
    nonce: u32,
    /// The latest seeds at which a member with another address has responded, which may be this node.
    pub(crate) aliases: Vec<(A, NodeId)>,
    /// The dead members that the node keeps contacting.
    dead: RoundRobin,
    /// The index of the next seed to retry.
    cursor: usize,
    /// Whether the next attempt goes to a seed, if there is a choice.
    prefers_seed: bool,
    /// Number of seeds whose addresses the driver does not know yet.
    pub(crate) unresolved: usize,
    /// Whether the driver still tries the backends of a load balancer.
    pub(crate) expects_backends: bool,
    /// Whether a ready member has admitted this node.
    pub(crate) is_admitted: bool,
    is_ready: bool,
    /// Number of rounds of calls to lost seeds. It wraps.
    pub(crate) calls: u32,
    /// When to make the next call, if a seed was lost at the last timeout.
    next_call: Option<Instant>,
    next_reconnect: Instant,
}

#[derive(Clone, Debug)]
struct Join<A> {
    id: JoinId,
    seeds: Vec<Seed<A>>,
    /// Number of datagrams sent to the seeds.
    sent: usize,
    next_retry: Instant,
    deadline: Instant,
}

#[derive(Clone, Debug)]
struct Seed<A> {
    address: A,
    nonce: u32,
    /// The node that admitted this one.
    admitted_by: Option<NodeId>,
    /// The outcome unless the seed admits this node. A refusal is retried, because a greater claim may succeed.
    error: JoinError,
    /// Whether to stop contacting the seed when the join ends.
    is_forgotten: bool,
}

impl<A> Seed<A> {
    /// Returns the outcome at the end of the join.
    fn outcome(&self) -> Result<NodeId, JoinError> {
        self.admitted_by.ok_or(self.error)
    }
}

impl<A: Address> Seeds<A> {
    pub(crate) fn new(now: Instant, config: &Config, entropy: &[u8; 32]) -> Self {
        let mut rng = Rng::new(entropy, "seeds");
        let nonce = rng.next_u32();
        let next_reconnect = now + rng.jitter(config.join.reconnect_interval);
        Self {
            rng,
            joins: Vec::new(),
            join_count: 0,
            configured: Vec::new(),
            remembered: Vec::new(),
            joined: None,
            hints: Vec::new(),
            awaits_hints: true,
            nonce,
            dead: RoundRobin::default(),
            aliases: Vec::new(),
            cursor: 0,
            prefers_seed: false,
            unresolved: 0,
            expects_backends: false,
            is_admitted: false,
            is_ready: false,
            calls: 0,
            next_call: None,
            next_reconnect,
        }
    }

    /// Replaces the addresses that the node contacts as long as no live member is there. A node that is alone or not
    /// ready contacts the new ones immediately, unless a join does.
    pub(crate) fn set(&mut self, cx: &mut Context<'_, A>, addresses: Vec<A>) {
        let known = core::mem::replace(&mut self.configured, addresses);
        self.aliases.retain(|(seed, _)| !known.contains(seed) || self.configured.contains(seed));
        if !self.is_urgent(cx.table) {
            return;
        }
        let own = &cx.table.local_claim().address;
        let joining = Vec::from_iter(self.unanswered().cloned());
        let is_new = |seed: &&A| *seed != own && !known.contains(seed) && !joining.contains(seed);
        for seed in self.configured.iter().filter(is_new) {
            cx.push(join_effect(seed, self.nonce_for(cx.table, seed)));
            self.next_reconnect = self.next_reconnect.min(cx.now + self.retry_interval(cx));
        }
    }

    /// Stops retrying an address that did not respond to a join.
    pub(crate) fn forget(&mut self, address: &A) {
        self.remembered.retain(|seed| seed != address);
        self.joined.take_if(|seed| seed == address);
        for seed in self.joins.iter_mut().flat_map(|join| &mut join.seeds) {
            seed.is_forgotten |= seed.address == *address;
        }
    }

    /// Joins through the process that has kept this node's previous id.
    pub(crate) fn on_new_id(&mut self, cx: &mut Context<'_, A>, winner: &A) {
        // A seed that has answered with that id may have been the winner.
        self.aliases.clear();
        if cx.table.live_count() == 0 {
            // It may be the only way into the cluster, so the join must survive a loss.
            remember_seed(&mut self.remembered, winner);
        }
        cx.push(join_effect(winner, self.nonce_for(cx.table, winner)));
    }

    pub(crate) fn on_dead(&mut self, table: &Table<A>, id: &NodeId) {
        self.dead.add(table, table.departed_slots(), id);
    }

    /// Returns whether no join is in progress, except to hints that this node does not need.
    pub(crate) fn is_idle(&self) -> bool {
        self.unanswered().all(|seed| self.is_admitted && self.hints.contains(seed))
    }

    /// Iterates over the seeds of all joins in progress that have not admitted this node.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = &A> {
        let seeds = self.joins.iter().flat_map(|join| &join.seeds);
        seeds.filter(|seed| seed.admitted_by.is_none()).map(|seed| &seed.address)
    }

    pub(crate) fn join(&mut self, cx: &mut Context<'_, A>, addresses: Vec<A>) -> JoinId {
        let own = &cx.table.local().member;
        let seeds = addresses.into_iter().map(|address| {
            let admitted_by = (address == own.claim.address).then_some(own.id);
            Seed {
                address,
                nonce: self.rng.next_u32(),
                admitted_by,
                error: JoinError::NoAnswer,
                is_forgotten: false,
            }
        });
        let seeds = seeds.collect();
        self.join_count += 1;
        let id = JoinId(self.join_count);
        let deadline = cx.now + cx.config.join.timeout;
        self.joins.push(Join { id, seeds, sent: 0, next_retry: cx.now, deadline });
        self.try_joins(cx);
        id
    }

    /// Handles a welcome that has come from the address `from`.
    pub(crate) fn on_welcome(&mut self, cx: &mut Context<'_, A>, from: &A, welcome: Welcome) {
        let is_poll = welcome.nonce == self.poll_nonce();
        let mut asked = self.joins.iter_mut().flat_map(|join| &mut join.seeds);
        let seed = match asked.find(|seed| seed.nonce == welcome.nonce) {
            Some(seed) if welcome.admitted => {
                seed.admitted_by = Some(welcome.id);
                self.joined = Some(seed.address.clone());
                Some(seed.address.clone())
            }
            Some(seed) => {
                seed.error = JoinError::Refused;
                None
            }
            None if is_poll => None,
            None if welcome.nonce == self.nonce => Some(from.clone()),
            None => {
                let is_asked = |seed: &A| self.nonce_for(cx.table, seed) == welcome.nonce;
                // The winner of an id conflict is no seed.
                let seed =
                    Some(from).filter(|from| is_asked(from)).or_else(|| self.find(&is_asked));
                let Some(seed) = seed else { return };
                Some(seed.clone())
            }
        };
        if welcome.admitted {
            if let Some(seed) = seed {
                self.add_alias(seed, welcome.id);
            }
            self.is_admitted |= welcome.id != cx.table.local_id() && welcome.status.is_ready();
            cx.push(Effect::Admitted { welcome, is_poll });
        }
        self.try_joins(cx);
    }

    /// Records that a node of another cluster or version is at this address.
    pub(crate) fn on_foreign(&mut self, address: &A) {
        for seed in self.joins.iter_mut().flat_map(|join| &mut join.seeds) {
            if seed.address == *address && seed.error == JoinError::NoAnswer {
                seed.error = JoinError::OtherCluster;
            }
        }
    }

    /// Finishes all joins, because this node is stopping.
    pub(crate) fn stop(&mut self, cx: &mut Context<'_, A>) {
        self.finish_joins(cx, &|_| true);
    }

    /// Contacts the seeds that have not admitted this node: all at first, and then a few at a time. Finishes the joins
    /// that are complete or have timed out.
    fn try_joins(&mut self, cx: &mut Context<'_, A>) {
        let now = cx.now;
        for join in
            self.joins.iter_mut().filter(|join| join.next_retry <= now && now < join.deadline)
        {
            let silent = join.seeds.iter().filter(|seed| seed.admitted_by.is_none());
            let count = silent.clone().count();
            let batch_size = if join.sent == 0 { count } else { count.min(MAX_RETRIED) };
            let next = join.sent % count.max(1);
            for seed in silent.cycle().skip(next).take(batch_size) {
                cx.push(join_effect(&seed.address, seed.nonce));
            }
            join.sent += batch_size;
            let max_timeout = MAX_RETRY_FACTOR * cx.config.detector.probe_timeout;
            join.next_retry = now + cx.timing.probe_timeout().min(max_timeout);
        }
        let is_done = |join: &Join<A>| join.seeds.iter().all(|seed| seed.admitted_by.is_some());
        self.finish_joins(cx, &|join| join.deadline <= now || is_done(join));
    }

    fn finish_joins(&mut self, cx: &mut Context<'_, A>, is_over: &dyn Fn(&Join<A>) -> bool) {
        for Join { id, seeds, .. } in self.joins.extract_if(.., |join| is_over(join)) {
            for seed in &seeds {
                // This includes an address in another cluster, which a member of this cluster may take over.
                let is_silent = seed.outcome().is_err_and(|error| error != JoinError::Refused);
                if (is_silent || !self.is_ready) && !seed.is_forgotten {
                    remember_seed(&mut self.remembered, &seed.address);
                }
            }
            let outcome = |seed: &Seed<A>| (seed.address.clone(), seed.outcome());
            let outcomes = seeds.iter().map(outcome).collect();
            cx.emit(Event::Join(JoinEvent::Finished { id, outcomes }));
        }
    }

    /// Contacts one dead member or one missing seed, alternating if there are both.
    fn reconnect(&mut self, cx: &mut Context<'_, A>) {
        let seed = self.next_missing_seed(cx.table);
        self.prefers_seed = !self.prefers_seed && seed.is_some();
        let is_dead = |slot: &Slot<A>| slot.status() == Status::Dead && !slot.is_hidden();
        if !self.prefers_seed
            && let Some(to) =
                self.dead.take(cx.table, cx.table.departed_slots(), &mut self.rng, is_dead)
        {
            cx.ping_once(to, Some(to));
        } else if let Some((index, to)) = seed {
            debug!(cx, "retrying seed {to:?}, where no live member is known");
            self.cursor = index + 1;
            cx.push(join_effect(&to, self.nonce_for(cx.table, &to)));
        }
    }

    /// Returns the join that this node sends on a stream.
    pub(crate) fn draft(&self) -> JoinDraft {
        JoinDraft::Join { nonce: self.nonce }
    }

    /// Returns the nonce of the joins to a seed. It identifies the seed even if the welcome comes from another address.
    fn nonce_for(&self, table: &Table<A>, seed: &A) -> u32 {
        self.nonce ^ table.address_hash(seed) as u32
    }

    fn poll_nonce(&self) -> u32 {
        !self.nonce
    }

    /// Asks a member for a welcome, to learn its status.
    pub(super) fn poll(&self, cx: &mut Context<'_, A>, to: NodeId) {
        cx.send(to, JoinDraft::Join { nonce: self.poll_nonce() });
    }

    /// Returns the index and address of the next seed that has no live member.
    fn next_missing_seed(&self, table: &Table<A>) -> Option<(usize, A)> {
        let count = self.configured.len() + self.remembered.len();
        let start = self.cursor.min(count);
        let at = |index| {
            self.configured
                .get(index)
                .unwrap_or_else(|| &self.remembered[index - self.configured.len()])
        };
        let mut seeds = (start..start + count).map(|index| (index % count, at(index % count)));
        let absent = |seed: &A| !table.records.iter().any(|slot| slot.is_live_at(seed));
        seeds.find(|(_, seed)| absent(seed)).map(|(index, seed)| (index, seed.clone()))
    }

    pub(crate) fn next_timeout(&self, state: &State<A>) -> Option<Instant> {
        let joins = self.joins.iter().map(|join| join.next_retry.min(join.deadline));
        let has_seeds = !self.configured.is_empty() || !self.remembered.is_empty();
        let reconnects = has_seeds || state.table.has_departed();
        joins.chain(reconnects.then_some(self.next_reconnect)).chain(self.next_call).min()
    }

    pub(crate) fn on_timeout(&mut self, state: &mut State<A>) {
        let cx = &mut state.cx();
        self.try_joins(cx);
        if self.next_call.is_none_or(|at| at <= cx.now) {
            self.next_call = self.call(cx).then(|| cx.now + call_interval(cx.config));
        }
        if self.next_reconnect <= cx.now {
            let mut interval = self.retry_interval(cx);
            if cx.table.live_count() == 0 {
                // Without jitter, nodes that start together would overflow the same queue at each retry.
                interval = interval / 2 + self.rng.within(interval);
            }
            self.next_reconnect = cx.now + interval;
            if self.is_sampled(cx.table) {
                self.reconnect(cx);
            }
        }
    }

    /// Decides whether to make the attempt that is due. The members of a large group that is not ready wait for the
    /// same seeds, so they share the attempts. A longer interval would leave gaps, because they started together.
    fn is_sampled(&mut self, table: &Table<A>) -> bool {
        let groups = (1 + table.live_count() / CALLERS).min(MAX_GROUPS);
        self.is_ready || groups == 1 || self.rng.below(groups) == 0
    }

    /// Returns whether this node is alone or not ready.
    fn is_urgent(&self, table: &Table<A>) -> bool {
        table.live_count() == 0 || !self.is_ready
    }

    /// Returns the time between two attempts.
    fn retry_interval(&self, cx: &Context<'_, A>) -> Duration {
        let interval = cx.config.join.reconnect_interval;
        let urgent = interval.min(cx.config.detector.probe_interval);
        if self.is_urgent(cx.table) { urgent } else { interval }
    }
}

fn join_effect<A: Address>(address: &A, nonce: u32) -> Effect<A> {
    Effect::SendTo { address: address.clone(), draft: JoinDraft::Join { nonce }.into() }
}

/// Remembers a seed. Evicts the oldest one if the list is full.
fn remember_seed<A: Address>(seeds: &mut Vec<A>, seed: &A) {
    seeds.retain(|other| other != seed);
    if seeds.len() == MAX_REMEMBERED {
        seeds.remove(0);
    }
    seeds.push(seed.clone());
    debug_assert!(seeds.len() <= MAX_REMEMBERED, "the list of seeds is bounded");
}
