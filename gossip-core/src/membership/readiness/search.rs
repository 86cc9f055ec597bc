//! The state of a node that is not ready, and the rules that end it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::census::{Census, Step};
use super::exchange::{Exchange, is_present};
use super::{Readiness, SearchCause};
use crate::member::{Group, Phase, Slot, Table};
use crate::membership::context::Context;
use crate::membership::join::message::{JoinStatus, Welcome};
use crate::membership::join::{Seeds, call_interval};
use crate::transport::draft::JoinDraft;
use crate::util::backoff::Backoff;
use crate::util::log::debug;
use crate::util::rng::Rng;
use crate::{Address, Config, Instant, NodeId, Status, time};

/// Maximum backoff of the polls.
const MAX_BACKOFF: Backoff = Backoff::new(3);

/// The same for the one member whose polls the founding waits for.
const MAX_FOUNDER_BACKOFF: Backoff = Backoff::new(1);

/// Number of recent joiners that get another welcome when this node becomes ready. Readiness then spreads in a few
/// RTTs, instead of a few poll intervals.
const MAX_JOINERS: usize = 8;

/// Number of members that a node polls at once if a new peer is likely to be ready.
const EAGER_POLLS: usize = 4;

/// A generation of a ready member.
#[derive(Clone, Copy, Debug)]
struct Source {
    id: NodeId,
    generation_tag: u32,
}

/// A node's search for its cluster.
#[derive(Clone, Debug)]
pub(super) struct Search {
    /// The result of the last [`advance`](Self::advance), for the application and for welcomes.
    pub(super) readiness: Readiness,
    pub(super) status: JoinStatus,
    started: Instant,
    /// The end of the founding delay, while it lasts.
    delayed_until: Option<Instant>,
    /// Whether a seed was silent for longer than a first response may take.
    was_slow: bool,
    /// Whether that was so at the last input.
    is_slow: bool,
    /// When the saved peers stop counting as seeds. It is set at the first live peer.
    hints_until: Option<Instant>,
    /// After a bootstrap, the time at which the node stops waiting for members that are not ready.
    forced_until: Option<Instant>,
    /// Since when the rule for a restart lets this node found the cluster.
    restartable_since: Option<Instant>,
    /// The latest member that has turned out to be ready. It may have died since.
    source: Option<Source>,
    has_members: bool,
    exchange: Option<Exchange>,
    pub(super) census: Option<Census>,
    /// Whether the census ignores the silent seeds of other members.
    overrides: bool,
    /// The latest member that has objected to founding.
    objector: Option<NodeId>,
    /// The number of peers that could be a source, at the last input.
    peers: usize,
    poll_at: Instant,
    backoff: Backoff,
    /// The latest members that have sent a join, each with its nonce.
    joiners: Vec<(NodeId, u32)>,
}

impl Search {
    pub(super) fn new(now: Instant, config: &Config) -> Box<Self> {
        Box::new(Self {
            readiness: Readiness::Searching(SearchCause::FoundingDelay),
            status: JoinStatus::Waiting,
            started: now,
            delayed_until: Some(now + founding_delay(config)),
            was_slow: false,
            is_slow: false,
            hints_until: None,
            forced_until: None,
            restartable_since: None,
            source: None,
            has_members: false,
            exchange: None,
            census: None,
            overrides: false,
            objector: None,
            peers: 0,
            poll_at: now + config.repair.interval,
            backoff: Backoff::NONE,
            joiners: Vec::new(),
        })
    }

    pub(super) fn next_timeout(&self) -> Instant {
        if let Some(exchange) = &self.exchange {
            return exchange.retry_at;
        }
        // The polls are frequent enough to notice the other deadlines.
        time::earliest([self.delayed_until, Some(self.poll_at)]).unwrap_or(self.poll_at)
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        let retry_at = self.exchange.as_mut().map(|exchange| &mut exchange.retry_at);
        let optional = [
            self.delayed_until.as_mut(),
            self.hints_until.as_mut(),
            self.forced_until.as_mut(),
            self.restartable_since.as_mut(),
            retry_at,
        ];
        for deadline in optional.into_iter().flatten().chain([&mut self.poll_at]) {
            *deadline = *deadline + pause;
        }
    }

    pub(super) fn force<A>(&mut self, cx: &Context<'_, A>) {
        self.forced_until.get_or_insert(cx.now + founding_delay(cx.config));
    }

    pub(super) fn exchange_with(&mut self, peer: NodeId) -> Option<&mut Exchange> {
        self.exchange.as_mut().filter(|exchange| exchange.with == peer)
    }

    pub(super) fn remember_joiner(&mut self, id: NodeId, nonce: u32) {
        self.joiners.retain(|(other, _)| *other != id);
        self.joiners.truncate(MAX_JOINERS - 1);
        self.joiners.insert(0, (id, nonce));
    }

    pub(super) fn welcome_joiners<A>(&self, cx: &mut Context<'_, A>) {
        for &(id, nonce) in &self.joiners {
            cx.send(id, JoinDraft::Welcome { nonce, admitted: true });
        }
    }

    /// Handles the welcome of another member.
    pub(super) fn on_welcome<A: Address>(&mut self, cx: &mut Context<'_, A>, welcome: &Welcome) {
        let &Welcome { id, stamp, status, .. } = welcome;
        let Some(slot) = cx.table.get(&id) else { return };
        self.objector.take_if(|objector| *objector == id);
        // A member without the key-value protocol cannot vouch for the keys.
        if status == JoinStatus::Ready && !cx.table.is_outside(&id, Group::Keys) {
            if self.source.is_none() || self.exchange.is_none() {
                debug!(cx, "member {id:.8} is ready");
                let generation_tag = cx.table.generation_tag(&slot.member);
                self.source = Some(Source { id, generation_tag });
                self.census = None;
                // This node may hold a record of the member's death, which it has yet to refute.
                self.exchange = is_present(cx.table, &id).then(|| Exchange::begin(cx, id, stamp));
            }
        } else if status == JoinStatus::Waiting && !self.overrides {
            self.objector = Some(id);
            self.end_census();
        } else if self.census.as_mut().is_some_and(|census| census.on_welcome(cx, welcome)) {
            self.poll_at = cx.now + cx.timing.probe_timeout();
        }
    }

    /// Applies the rules after an input. Returns whether the node is ready.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        seeds: &mut Seeds<A>,
        rng: &mut Rng,
        was_ready: bool,
    ) -> bool {
        if self.source.take_if(|source| source.is_gone(cx.table)).is_some() {
            self.exchange = None;
        }
        self.objector.take_if(|objector| !is_present(cx.table, objector));
        if let Some(exchange) = &mut self.exchange {
            let is_join = self.source.is_some_and(|source| source.id == exchange.with);
            self.has_members |= is_join && exchange.has_members();
            match exchange.advance(cx) {
                Some(true) if is_join => return true,
                Some(true) => self.exchange = None,
                Some(false) => {
                    self.exchange = None;
                    self.census = None;
                }
                None => {}
            }
        }
        let source = self.source.map(|source| source.id);
        let readiness = match source.filter(|id| is_present(cx.table, id)) {
            Some(source) => self.await_source(source),
            None => match self.found(cx, seeds, was_ready) {
                Some(cause) => Readiness::Searching(cause),
                None => return true,
            },
        };
        self.readiness = readiness;
        let peers = cx.table.peer_count(Group::Keys);
        let known = core::mem::replace(&mut self.peers, peers);
        if self.exchange.is_some() {
            return false;
        }
        if self.poll_at <= cx.now {
            self.poll(cx, seeds, rng);
        } else if peers > known && self.source.is_none() && (known == 0 || seeds.is_admitted) {
            // A first peer may be a cluster that has found this node. A ready seed without keys lists those with keys.
            for member in cx.table.sample_of(Group::Keys, rng, EAGER_POLLS, &|_| true) {
                seeds.poll(cx, member);
            }
        }
        false
    }

    fn await_source(&mut self, source: NodeId) -> Readiness {
        // A bootstrap assumes that no cluster is in reach.
        self.forced_until = None;
        self.status = JoinStatus::Waiting;
        // The delay starts anew if the source goes.
        self.delayed_until = None;
        self.is_slow = true;
        self.overrides = false;
        if self.has_members {
            Readiness::Syncing
        } else {
            Readiness::Searching(SearchCause::Source(source))
        }
    }

    /// Takes the next step towards founding the cluster. Returns what that waits for, or `None` once it is done.
    fn found<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        seeds: &mut Seeds<A>,
        was_ready: bool,
    ) -> Option<SearchCause> {
        if self.forced_until.is_some_and(|until| until <= cx.now) {
            return None;
        }
        let own_cause = self.review_seeds(cx, seeds);
        let is_restart = was_ready && self.source.is_none() && seeds.has_majority(cx.table);
        self.restartable_since = is_restart.then(|| self.restartable_since.unwrap_or(cx.now));
        // If all seeds polled all members, the cost would be quadratic. Those without files miss their turn.
        let is_turn = |since| since + cx.timing.probe_timeout() * seeds.rank(cx.table) <= cx.now;
        self.overrides = self.restartable_since.is_some_and(is_turn) || self.forced_until.is_some();
        let objection = || own_cause.or(self.objector.map(SearchCause::WaitingMember));
        let cause = if self.overrides {
            None
        } else {
            objection().or_else(|| other_founder(cx.table).map(SearchCause::Member))
        };
        if cause.is_some() {
            self.end_census();
            return cause;
        }
        if let Some(exchange) = &self.exchange {
            return Some(SearchCause::Member(exchange.with));
        }
        let census = self.census.get_or_insert_with(|| {
            self.poll_at = cx.now + cx.timing.probe_timeout();
            Census::default()
        });
        match census.advance(cx, seeds) {
            Step::Answer(member) => Some(SearchCause::Member(member)),
            Step::Exchange(exchange) => {
                Some(SearchCause::Member(self.exchange.insert(exchange).with))
            }
            Step::Done => None,
        }
    }

    /// Updates the founding delay and the status. Returns this node's own reason not to found a cluster.
    fn review_seeds<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        seeds: &mut Seeds<A>,
    ) -> Option<SearchCause> {
        if cx.table.live_count() > 0 {
            let until = *self.hints_until.get_or_insert(cx.now + cx.config.join.timeout);
            seeds.awaits_hints &= cx.now < until;
        }
        let delay = founding_delay(cx.config);
        let is_silent = self.source.is_some()
            || seeds.unresolved > 0
            || seeds.silent(cx.table).next().is_some();
        // No seed responds at once, and a search of the LAN takes seconds. The first delay covers that.
        let is_slow = (is_silent && cx.now >= self.started + call_interval(cx.config))
            || (seeds.expects_backends && cx.now >= self.started + delay);
        if core::mem::replace(&mut self.is_slow, is_slow) || is_slow {
            self.was_slow = true;
            self.delayed_until = Some(cx.now + delay);
        }
        if self.delayed_until.take_if(|until| *until <= cx.now).is_some() {
            self.backoff = Backoff::NONE;
            self.poll_at = cx.now;
        }
        let cause = match self.source {
            Some(source) => Some(SearchCause::DeadSource(source.id)),
            None if is_silent || seeds.expects_backends => Some(SearchCause::SilentSeeds),
            None => self.delayed_until.map(|_| SearchCause::FoundingDelay),
        };
        // If the first delay of every newcomer counted, one that keeps restarting would block the others.
        let is_harmless = cause == Some(SearchCause::FoundingDelay)
            && !self.was_slow
            && !seeds.include_this_node(cx.table);
        let objects = cause.is_some() && !is_harmless;
        self.status = if objects { JoinStatus::Waiting } else { JoinStatus::Searching };
        cause
    }

    fn end_census(&mut self) {
        if self.census.take().is_some() {
            self.exchange = None;
        }
    }

    /// Repeats the polls of the census, or else polls the objector and one random member.
    fn poll<A: Address>(&mut self, cx: &mut Context<'_, A>, seeds: &Seeds<A>, rng: &mut Rng) {
        let mut base = cx.timing.repair_interval();
        let mut max_backoff = MAX_BACKOFF;
        if cx.is_blocked {
            // The driver takes no datagrams, so polls would only pile up.
        } else if let Some(census) = &self.census {
            census.retry(cx, seeds);
            base = cx.timing.probe_timeout();
        } else {
            let is_other = |slot: &Slot<A>| Some(slot.member.id) != self.objector;
            let random = cx.table.sample_of(Group::Keys, rng, 1, &is_other);
            for member in self.objector.into_iter().chain(random) {
                seeds.poll(cx, member);
            }
            if self.status == JoinStatus::Searching && other_founder(cx.table).is_none() {
                max_backoff = MAX_FOUNDER_BACKOFF;
            }
        }
        self.backoff.increase(max_backoff);
        self.poll_at = cx.now + self.backoff.jittered_delay(base, rng);
    }
}

impl Source {
    /// Returns whether the member has left, restarted, or been forgotten, so that its keys can no longer arrive.
    fn is_gone<A: Address>(&self, table: &Table<A>) -> bool {
        let Some(slot) = table.get(&self.id).filter(|slot| slot.is_shown()) else { return true };
        let address = slot.member.address();
        let is_replaced = || table.at_address(address).any(|other| other.status().is_live());
        table.generation_tag(&slot.member) != self.generation_tag
            || slot.status() == Status::Left
            || (slot.status() == Status::Dead && is_replaced())
    }
}

/// Returns the time in which an existing cluster finds a seed that has lost its data.
fn founding_delay(config: &Config) -> Duration {
    config.join.timeout / 2
}

/// Returns a member that takes precedence as the founder: the lowest id wins, among those that stay and can fetch the
/// keys if this node can.
fn other_founder<A: Address>(table: &Table<A>) -> Option<NodeId> {
    let rank = |slot: &Slot<A>| (slot.member.claim.phase != Phase::Up, slot.member.id);
    let peers = table.peers(Group::Keys).filter(|slot| !slot.is_presumed());
    peers.map(rank).min().filter(|lowest| *lowest < rank(table.local())).map(|(_, id)| id)
}
