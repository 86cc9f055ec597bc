//! Joining a cluster, and finding it again after a partition.
//!
//! A node sends its record to all seeds in parallel. One welcome is enough, because anti-entropy fetches the rest.
//! Until the join ends, the node retries the seeds that have not admitted it every `detector.probe_timeout`. A joiner
//! that the seed considers dead learns so from the reply, and retries with a higher incarnation.
//!
//! Afterwards, every `join.reconnect_interval`, the node contacts one dead member or one seed whose address has no live
//! member. Both sides of a partition do this, and the first reply reunites them.

pub(crate) mod encode;
mod handle;
pub(crate) mod message;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::time::Duration;

use message::Welcome;

use super::context::{Context, State};
use super::effect::Effect;
use super::round_robin::RoundRobin;
use crate::member::{Slot, Table};
use crate::transport::draft::JoinDraft;
use crate::util::log::debug;
use crate::util::rng::Rng;
use crate::{Address, Config, Event, Instant, JoinError, JoinEvent, JoinId, NodeId, Status};

/// Maximum number of unresponsive seeds from earlier joins that a node keeps retrying.
const MAX_SILENT: usize = 64;

/// Maximum number of seeds that a join retries at once. Datagrams for hosts that are down stay in the socket buffer for
/// seconds, and more would fill it.
const MAX_RETRIED: usize = 8;

/// Limit on the factor by which the congestion backoff slows a join's retries.
const MAX_RETRY_FACTOR: u32 = 4;

/// Number of its own addresses that a node recognises among its seeds.
const MAX_ALIASES: usize = 8;

/// The joins in progress, and the seeds that a node keeps contacting.
#[derive(Clone, Debug)]
pub(crate) struct Seeds<A> {
    rng: Rng,
    joins: Vec<Join<A>>,
    join_count: u64,
    /// Addresses that the node contacts as long as no live member is there.
    configured: Vec<A>,
    /// Unresponsive seeds from earlier joins, oldest first. They are retried like configured seeds.
    silent: Vec<A>,
    /// The seeds that are only hints, which this node needs only if it has no others.
    pub(crate) hints: Vec<A>,
    /// The nonce of joins to `configured` and `silent` seeds. Joins to other members use its complement.
    nonce: u32,
    /// The latest seeds that turned out to be this node.
    aliases: Vec<A>,
    /// The dead members that the node keeps contacting.
    dead: RoundRobin,
    /// The index of the next seed to retry.
    cursor: usize,
    /// Whether the next attempt goes to a seed, if there is a choice.
    prefers_seed: bool,
    /// Whether the driver has seeds that it may not have resolved yet.
    pub(crate) are_expected: bool,
    /// Whether the driver still tries the backends of a load balancer.
    pub(crate) expects_backends: bool,
    /// Whether a seed has admitted this node, or the node has turned out to be its only seed.
    is_welcomed: bool,
    /// Whether a member that has finished its own join has admitted this node.
    pub(crate) is_admitted: bool,
    /// When this node stops waiting for its seeds. It is set once the node has a peer.
    wait_deadline: Option<Instant>,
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
            silent: Vec::new(),
            hints: Vec::new(),
            nonce,
            dead: RoundRobin::default(),
            aliases: Vec::new(),
            cursor: 0,
            prefers_seed: false,
            are_expected: false,
            expects_backends: false,
            is_welcomed: false,
            is_admitted: false,
            wait_deadline: None,
            next_reconnect,
        }
    }

    /// Replaces the addresses that the node contacts as long as no live member is there. A node without a live peer
    /// contacts the new ones immediately, unless a join does.
    pub(crate) fn set(&mut self, cx: &mut Context<'_, A>, addresses: Vec<A>) {
        let known = core::mem::replace(&mut self.configured, addresses);
        if cx.table.live_count() > 0 {
            return;
        }
        let own = &cx.table.local_claim().address;
        let joining = Vec::from_iter(self.unanswered().cloned());
        let is_new = |seed: &&A| *seed != own && !known.contains(seed) && !joining.contains(seed);
        for seed in self.configured.iter().filter(is_new) {
            cx.push(join_effect(seed, self.nonce));
            self.next_reconnect = self.next_reconnect.min(cx.now + retry_interval(cx));
        }
    }

    /// Stops retrying an address that did not respond to a join.
    pub(crate) fn forget(&mut self, address: &A) {
        self.silent.retain(|seed| seed != address);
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
            remember_seed(&mut self.silent, winner);
        }
        cx.push(join_effect(winner, self.nonce));
    }

    pub(crate) fn on_dead(&mut self, table: &Table<A>, id: &NodeId) {
        self.dead.add(table, table.departed_slots(), id);
    }

    /// Returns whether no join is in progress, except to hints that this node does not need.
    pub(crate) fn is_idle(&self) -> bool {
        self.unanswered().all(|seed| self.is_admitted && self.hints.contains(seed))
    }

    /// Returns the seeds that keep this node from having joined.
    pub(crate) fn awaited(&self, table: &Table<A>) -> Vec<A> {
        let is_needed = |seed: &&A| !self.is_admitted || !self.hints.contains(seed);
        let is_searching = !self.is_welcomed || table.live_count() == 0;
        let absent = self.others(table).filter(|seed| {
            is_searching && !table.at_address(seed).any(|slot| slot.status().is_live())
        });
        let mut seeds = Vec::new();
        for seed in self.unanswered().chain(absent).filter(is_needed) {
            if !seeds.contains(seed) {
                seeds.push(seed.clone());
            }
        }
        seeds
    }

    /// Returns whether this node has seeds and peers, but no seed is among its peers yet. The seeds may be gone
    /// permanently, so the wait ends `join.timeout` after the first peer.
    pub(crate) fn is_waiting(&mut self, cx: &Context<'_, A>) -> bool {
        if self.expects_backends {
            return true;
        }
        if self.wait_deadline.is_some_and(|end| end <= cx.now) || cx.table.live_count() == 0 {
            return false;
        }
        let is_listed = |seed: &A| cx.table.at_address(seed).next().is_some();
        let is_waiting = self.lacks_welcome(cx.table) && !self.has_needed(cx.table, &is_listed);
        if is_waiting {
            self.wait_deadline.get_or_insert(cx.now + cx.config.join.timeout);
        } else {
            self.wait_deadline = Some(cx.now);
        }
        is_waiting
    }

    /// Returns whether this node has other seeds, and none has admitted it. A hint counts once a join has asked it.
    pub(crate) fn lacks_welcome(&self, table: &Table<A>) -> bool {
        let is_hint = |seed| self.hints.contains(seed);
        !self.is_welcomed
            && (!self.has_only_hints(table) || self.unanswered().chain(&self.silent).any(is_hint))
    }

    fn has_only_hints(&self, table: &Table<A>) -> bool {
        !self.are_expected && !self.has_other(table, &|seed| !self.hints.contains(seed))
    }

    pub(crate) fn is_seed(&self, table: &Table<A>, id: &NodeId) -> bool {
        table.get(id).is_some_and(|slot| self.has_other(table, &|seed| slot.is_live_at(seed)))
    }

    /// Returns whether a seed that can end this node's wait matches. Hints can only if there are no others, because
    /// they may be newcomers that joined through this node before it restarted.
    fn has_needed(&self, table: &Table<A>, is_match: &dyn Fn(&A) -> bool) -> bool {
        let has_only_hints = self.has_only_hints(table);
        let is_needed = |seed: &A| has_only_hints || !self.hints.contains(seed);
        self.has_other(table, &|seed| is_needed(seed) && is_match(seed))
    }

    fn has_other(&self, table: &Table<A>, is_match: &dyn Fn(&A) -> bool) -> bool {
        self.find_other(table, is_match).is_some()
    }

    /// Returns the first match among the [other seeds](Self::others). All searches share this loop, to save flash.
    fn find_other(&self, table: &Table<A>, is_match: &dyn Fn(&A) -> bool) -> Option<&A> {
        self.others(table).find(|seed| is_match(seed))
    }

    /// Iterates over all seeds other than this node. They may repeat.
    fn others(&self, table: &Table<A>) -> impl Iterator<Item = &A> {
        let asked = self.joins.iter().flat_map(|join| &join.seeds).map(|seed| &seed.address);
        let all = asked.chain(&self.configured).chain(&self.silent);
        let own = &table.local_claim().address;
        all.filter(move |seed| *seed != own && !self.aliases.contains(seed))
    }

    /// Iterates over the seeds of all joins in progress that have not admitted this node.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = &A> {
        let seeds = self.joins.iter().flat_map(|join| &join.seeds);
        seeds.filter(|seed| seed.admitted_by.is_none()).map(|seed| &seed.address)
    }

    /// Iterates over the seeds of all joins in progress that have admitted this node, each with its id.
    pub(crate) fn answered(&self) -> impl Iterator<Item = (&A, NodeId)> {
        let seeds = self.joins.iter().flat_map(|join| &join.seeds);
        seeds.filter_map(|seed| Some((&seed.address, seed.admitted_by?)))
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

    pub(crate) fn on_welcome(&mut self, cx: &mut Context<'_, A>, welcome: Welcome) {
        let is_own = welcome.id == cx.table.local_id();
        let is_rejoin = welcome.nonce == !self.nonce;
        let mut seeds = self.joins.iter_mut().flat_map(|join| &mut join.seeds);
        let mut hint = None;
        match seeds.find(|seed| seed.nonce == welcome.nonce) {
            Some(seed) if welcome.admitted => {
                hint = self.hints.iter().find(|hint| **hint == seed.address);
                seed.admitted_by = Some(welcome.id);
                if is_own && !self.aliases.contains(&seed.address) {
                    self.aliases.insert(0, seed.address.clone());
                    self.aliases.truncate(MAX_ALIASES);
                }
            }
            Some(seed) => seed.error = JoinError::Refused,
            None if welcome.nonce == self.nonce || is_rejoin => {}
            None => return,
        }
        if welcome.admitted {
            cx.push(Effect::CatchUp { seed: welcome.id, keys: welcome.keys });
            let ends_wait = if is_own {
                // The node founds the cluster if it has no other seed. Only a join's nonce reveals which seed is this
                // node, so without a known alias, assume the first.
                let alias = self.find_other(cx.table, &|_| self.aliases.is_empty());
                !self.has_other(cx.table, &|seed| Some(seed) != alias)
            } else {
                let is_needed =
                    hint.is_none_or(|hint| self.has_needed(cx.table, &|seed| seed == hint));
                (is_needed && !is_rejoin) || welcome.keys.status.is_joined()
            };
            // A seed that has led back to this node may be a load balancer, which the driver still explores.
            self.is_welcomed |= ends_wait && !(is_own && self.are_expected);
            self.is_admitted |= !is_own && welcome.keys.status.is_joined();
            if ends_wait {
                self.wait_deadline = Some(cx.now);
            }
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
                if is_silent && !seed.is_forgotten {
                    remember_seed(&mut self.silent, &seed.address);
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
            cx.push(join_effect(&to, self.nonce));
        }
    }

    /// Returns the join that this node sends to its configured seeds.
    pub(crate) fn draft(&self) -> JoinDraft {
        JoinDraft::Join { nonce: self.nonce }
    }

    /// Asks a member for a welcome, as if it were a seed.
    pub(super) fn send_join(&self, cx: &mut Context<'_, A>, to: NodeId) {
        cx.send(to, JoinDraft::Join { nonce: !self.nonce });
    }

    /// Returns the index and address of the next seed that has no live member.
    fn next_missing_seed(&self, table: &Table<A>) -> Option<(usize, A)> {
        let count = self.configured.len() + self.silent.len();
        let start = self.cursor.min(count);
        let at = |index| {
            self.configured
                .get(index)
                .unwrap_or_else(|| &self.silent[index - self.configured.len()])
        };
        let mut seeds = (start..start + count).map(|index| (index % count, at(index % count)));
        let absent = |seed: &A| !table.records.iter().any(|slot| slot.is_live_at(seed));
        seeds.find(|(_, seed)| absent(seed)).map(|(index, seed)| (index, seed.clone()))
    }

    pub(crate) fn next_timeout(&self, state: &State<A>) -> Option<Instant> {
        let joins = self.joins.iter().map(|join| join.next_retry.min(join.deadline));
        let has_seeds = !self.configured.is_empty() || !self.silent.is_empty();
        let reconnects = has_seeds || state.table.has_departed();
        joins.chain(reconnects.then_some(self.next_reconnect)).min()
    }

    pub(crate) fn on_timeout(&mut self, state: &mut State<A>) {
        let cx = &mut state.cx();
        self.try_joins(cx);
        if self.next_reconnect <= cx.now {
            let mut interval = retry_interval(cx);
            if self.is_waiting(cx) {
                interval = interval.min(cx.config.detector.probe_interval);
            }
            if cx.table.live_count() == 0 {
                // Without jitter, nodes that start together would overflow the same queue at each retry.
                interval = interval / 2 + self.rng.within(interval);
            }
            self.next_reconnect = cx.now + interval;
            self.reconnect(cx);
        }
    }
}

/// Returns the time between two attempts, which is shorter for a node without a live peer.
fn retry_interval<A: Address>(cx: &Context<'_, A>) -> Duration {
    let alone = cx.table.live_count() == 0;
    let interval = cx.config.join.reconnect_interval;
    if alone { interval.min(cx.config.detector.probe_interval) } else { interval }
}

fn join_effect<A: Address>(address: &A, nonce: u32) -> Effect<A> {
    Effect::SendTo { address: address.clone(), draft: JoinDraft::Join { nonce }.into() }
}

/// Remembers an unresponsive seed. Evicts the oldest seed if the list is full.
fn remember_seed<A: Address>(silent: &mut Vec<A>, seed: &A) {
    silent.retain(|other| other != seed);
    if silent.len() == MAX_SILENT {
        silent.remove(0);
    }
    silent.push(seed.clone());
    debug_assert!(silent.len() <= MAX_SILENT, "the list of seeds is bounded");
}
