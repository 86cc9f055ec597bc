//! Finding an established member, which has the cluster's keys.
//!
//! A welcome carries a reading of the hybrid clock if the cluster has ever had keys. A seed cannot know that if it
//! lacks the key-value protocol or is a newcomer itself, so the node then sends joins to random members that have the
//! protocol. A newcomer's welcome refers to the member that it waits for, and the node asks that member too. The search
//! ends with the welcome of an established member, or else:
//!
//! - If no established member is known, once the node knows all members, and they, or 16 of them, are searching too.
//!   Nodes that have only each other as seeds thus form a new cluster. A member that waits for its own seed prolongs
//!   this search, even if it departs, by at most `join.timeout`.
//! - If one is known (the *source*), once it has left, restarted or been forgotten, and all live members have turned
//!   out to be newcomers. No timeout applies, because the cluster's keys exist.
//!
//! If some members lack the protocol, those that have it may be few and hard to find. Only a welcome with a reading
//! then ends the search early, and the search does not time out.

use super::Synchronizer;
use super::search::{MAX_BACKOFF, SeedSearch, all_support_keys};
use super::state::Phase;
use crate::id::ShortId;
use crate::keys::ReplicatedKeys;
use crate::member::{Group, Table};
use crate::membership::Membership;
use crate::membership::context::Context;
use crate::membership::join::message::{JoinStatus, KeysStatus};
use crate::util::backoff::Backoff;
use crate::util::log::debug;
use crate::wire::keys::ClockReading;
use crate::{Address, NodeId};

impl ReplicatedKeys {
    /// Accepts the sender of a welcome as the seed, or continues the search.
    pub(crate) fn on_welcome<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        KeysStatus { stamp, status, referral }: KeysStatus,
    ) {
        let cx = &base.cx();
        let table = cx.table;
        let Synchronizer { state, rng, .. } = &mut *self.sync;
        if seed == table.local().member.id {
            return;
        }
        let is_new = matches!(state.phase, Phase::New);
        if table.is_outside(&seed, Group::Keys) || (!status.is_joined() && is_new) {
            debug!(cx, "seed {seed:.8} cannot vouch for the cluster's keys");
            state.begin_search(SeedSearch::new(cx));
        }
        // A member without any key may have just restarted, so it only replaces a source that is lost.
        let is_lost = state.search().is_some_and(|search| search.has_lost(cx, state.source));
        let may_be_empty = all_support_keys(table) && (state.source.is_none() || is_lost);
        let is_conclusive = status.is_joined() && (stamp.0.is_some() || may_be_empty);
        let search = match &mut state.phase {
            Phase::FindingSeed(search) if !is_conclusive => search,
            _ => return self.accept_seed(base, seed, stamp, status.is_joined()),
        };
        search.unanswered = Backoff::NONE;
        let source = search.pending(table, state.source);
        if stamp.0.is_some() && (search.fallback.is_none() || source == Some(seed)) {
            search.fallback = Some((seed, stamp));
        }
        let short = table.short(&seed);
        if status == JoinStatus::Waiting && cx.now < search.deadline {
            search.wait_for(short);
            search.retry_at =
                Some(cx.now + search.backoff.jittered_delay(cx.config.repair.interval, rng));
            search.backoff.increase(MAX_BACKOFF);
        } else {
            let is_next_due = search.waiting.first().is_none_or(|first| *first == short);
            search.waiting.retain(|waiting| *waiting != short);
            if !search.asked.contains(&short) && !table.is_outside(&seed, Group::Keys) {
                search.asked.push(short);
                search.retry_at.take_if(|_| is_next_due);
            }
        }
        if status == JoinStatus::Searching {
            if let Some(member) = referral.filter(|member| !search.has_asked(table, *member)) {
                search.wait_for(member);
            }
        } else if referral.is_some() && state.is_newcomer && source.is_none() {
            state.source = referral;
            let is_known = search.pending(table, referral).is_some();
            search.retry_at.take_if(|_| is_known);
        }
        self.request_welcome(base);
    }

    /// Ends the search, if there is one, and catches up with a seed.
    fn accept_seed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
        is_established: bool,
    ) {
        let table = &base.state.table;
        let state = &mut self.sync.state;
        if stamp.0.is_some() {
            debug!(base.state, "seed {seed:.8} reports that the cluster has keys");
            state.fetch_from(seed, is_established.then(|| table.short(&seed)));
        } else if state.awaited_seed().is_none() {
            debug!(base.state, "seed {seed:.8} reports that the cluster has no keys");
            state.finish_join();
        }
        if !table.is_live_in(&seed, Group::Keys) {
            // This node may hold a newer record of the seed's death, which the seed has yet to refute.
            self.sync.lose_seed(&base.cx(), seed);
        }
        let has_compared = self.replication.reconciler.has_agreement();
        self.replication.reconciler.catch_up_if_different();
        self.on_clock_reading(base, stamp);
        self.sync.fall_behind(&base.cx());
        if has_compared {
            // Anti-entropy has nothing left to fetch from its last peer, so waiting for it would only delay the round.
            self.sync.schedule(base.state.now);
        }
        self.on_sync_timeout(base);
    }

    /// Starts the search if a peer appears before any welcome, or if it lacks the key-value protocol and may be a seed
    /// whose welcome was lost.
    pub(crate) fn on_new_peer<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        id: NodeId,
        supports_keys: bool,
    ) {
        let state = &mut self.sync.state;
        let may_be_seed = base.is_joining() || base.state.table.live().len() == 1;
        let lacks_welcome = base.seeds.lacks_welcome(&base.state.table);
        let is_unwelcomed = lacks_welcome && matches!(state.phase, Phase::New);
        if state.may_lack_keys() && (is_unwelcomed || (!supports_keys && may_be_seed)) {
            // The welcome of a join in progress is usually right behind the record.
            let retry_at = (supports_keys && base.is_joining())
                .then(|| base.state.now + base.state.timing.probe_timeout());
            debug!(base.state, "peer {id:.8} has appeared before the cluster's keys");
            state.begin_search(SeedSearch { retry_at, ..SeedSearch::new(&base.cx()) });
        }
        let Phase::FindingSeed(search) = &mut state.phase else { return };
        let short = base.state.table.short(&id);
        if search.waiting.contains(&short) || state.source == Some(short) {
            // A referral has arrived before the record, so this member can only be asked now.
            search.retry_at = None;
        } else if lacks_welcome && base.seeds.is_seed(&base.state.table, &id) {
            // Its welcome may be lost, and sampling may miss it in a large site.
            search.wait_for(short);
        }
    }

    /// Ends the join once the history fetch is over, and the newcomer status once no other seed can respond.
    pub(crate) fn review_join<A: Address>(&mut self, base: &mut Membership<A>) {
        let Synchronizer { state, history, .. } = &*self.sync;
        match state.phase {
            Phase::FetchingHistory { seed } if history.has_arrived() => {
                debug!(base.state, "key history from seed {seed:.8} has arrived");
                self.sync.state.finish_join();
            }
            Phase::FetchingHistory { seed } if !history.is_running() => {
                self.sync.lose_seed(&base.cx(), seed);
                self.request_welcome(base);
            }
            Phase::Joined if state.is_newcomer && !base.is_joining() => {
                self.sync.state.is_newcomer = false;
            }
            _ => {}
        }
    }

    /// Asks members for a welcome if that is due, or ends the search.
    pub(crate) fn request_welcome<A: Address>(&mut self, base: &mut Membership<A>) {
        let now = base.state.now;
        if self.sync.state.search().is_none_or(|search| search.retry_at > Some(now)) {
            return;
        }
        let Synchronizer { state, rng, .. } = &mut *self.sync;
        let Phase::FindingSeed(search) = &mut state.phase else { return };
        let knows_all = !base.awaits_seed() && base.has_all_members();
        if let Some(peers) = search.advance(&base.cx(), rng, state.source, knows_all) {
            return peers.into_iter().for_each(|peer| base.rejoin(peer));
        }
        debug!(base.state, "found no member that has the cluster's keys");
        let fallback = search.fallback;
        state.source = None;
        state.finish_join();
        if let Some((seed, stamp)) = fallback {
            self.accept_seed(base, seed, stamp, false);
        }
    }

    /// Returns the member whose keys this node waits for.
    pub(crate) fn awaited_source<A: Address>(&self, table: &Table<A>) -> Option<NodeId> {
        let state = &self.sync.state;
        state.awaited_seed().or_else(|| state.search()?.pending(table, state.source))
    }

    /// Returns the member that this node waits for because it is still joining.
    pub(crate) fn joining_seed(&self) -> Option<ShortId> {
        self.sync.state.search()?.waiting.first().copied()
    }

    /// Returns this protocol's part of a welcome that this node sends. A node that only rejoins counts as joined.
    pub(crate) fn status_for<A: Address>(&self, cx: &Context<'_, A>) -> KeysStatus {
        let state = &self.sync.state;
        let (status, referral) = match self.awaited_source(cx.table) {
            _ if !state.is_newcomer || !state.is_joining() => (JoinStatus::Joined, None),
            Some(_) => (JoinStatus::Waiting, state.source),
            None => (JoinStatus::Searching, self.joining_seed()),
        };
        KeysStatus { stamp: ClockReading(self.store.clock_reading(cx.now)), status, referral }
    }
}
