//! What a machine is, the state that all of them share, and the view of it that each gets.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::detector::rules::Rules;
use super::effect::Effect;
use super::paths::Paths;
use super::view::View;
use crate::events::Report;
use crate::keys::store::Store;
use crate::member::Table;
use crate::replica::Set;
use crate::transport::draft::Draft;
use crate::util::event_queue::EventQueue;
use crate::{Address, Config, Event, Instant, NodeId, Stats};

/// The state that all machines of one node share.
#[derive(Clone, Debug)]
pub(crate) struct State<A> {
    pub(crate) now: Instant,
    /// Whether the driver cannot send: probes and rumours wait.
    pub(crate) is_blocked: bool,
    pub(crate) config: Config,
    pub(crate) rules: Rules,
    pub(crate) table: Table<A>,
    pub(crate) store: Store,
    pub(crate) paths: Paths,
    pub(crate) stats: Stats,
    pub(crate) effects: VecDeque<Effect<A>>,
    pub(crate) events: EventQueue<Report<A>>,
}

impl<A> State<A> {
    /// Returns a set of records.
    pub(crate) fn view(&self, set: Set) -> View<'_, A> {
        match set {
            Set::Members => View::Members(&self.table),
            Set::Keys => View::Keys(&self.store),
        }
    }

    pub(crate) fn cx(&mut self) -> Context<'_, A> {
        Context {
            now: self.now,
            is_blocked: self.is_blocked,
            config: &self.config,
            rules: &self.rules,
            table: &self.table,
            store: &self.store,
            paths: &mut self.paths,
            stats: &mut self.stats,
            effects: &mut self.effects,
            events: &mut self.events,
        }
    }
}

/// A part of the node that acts by itself when its time has come.
pub(crate) trait Machine<A> {
    /// Returns when there is something to do.
    fn next_timeout(&self, state: &State<A>) -> Option<Instant>;

    /// Does what is due. The node calls it whenever the deadline of any machine has come, but that of a dormant one
    /// only at its own.
    fn on_timeout(&mut self, state: &mut State<A>);

    /// Gives other members more time, since this node has just paused. What the application waits for
    /// ends in time all the same.
    fn postpone(&mut self, state: &State<A>, pause: Duration);

    /// Lets a machine remember its deadline. The node calls it at the end of each input.
    fn cache_timeout(&mut self, _: &State<A>) {}
}

/// A machine's view of the shared state: the table is read-only, and what a machine does to others is an effect.
pub(crate) struct Context<'a, A> {
    pub(crate) now: Instant,
    pub(crate) is_blocked: bool,
    pub(crate) config: &'a Config,
    pub(crate) rules: &'a Rules,
    pub(crate) table: &'a Table<A>,
    pub(crate) store: &'a Store,
    pub(crate) paths: &'a mut Paths,
    pub(crate) stats: &'a mut Stats,
    effects: &'a mut VecDeque<Effect<A>>,
    events: &'a mut EventQueue<Report<A>>,
}

impl<'a, A> Context<'a, A> {
    /// Returns a set of records.
    pub(crate) fn view(&self, set: Set) -> View<'a, A> {
        match set {
            Set::Members => View::Members(self.table),
            Set::Keys => View::Keys(self.store),
        }
    }

    /// Queues an effect. The node runs it at the end of the present input.
    pub(crate) fn push(&mut self, effect: Effect<A>) {
        self.effects.push_back(effect);
    }

    /// Sends a message to a member.
    pub(crate) fn send(&mut self, to: NodeId, draft: impl Into<Draft>) {
        self.push(Effect::Send { to, draft: draft.into() });
    }

    /// Pings a member, with the record of `attach`, without a probe that waits for the answer.
    pub(crate) fn greet(&mut self, to: NodeId, attach: Option<NodeId>)
    where
        A: Address,
    {
        let nonce = self.table.cookie(&to, 0);
        self.push(Effect::Ping { to, nonce, attach, ring: None });
    }

    /// Pings a member, so that both see the other's digest. The ping carries this node's own record, since
    /// the member may not know it yet.
    pub(crate) fn compare(&mut self, with: NodeId)
    where
        A: Address,
    {
        self.greet(with, Some(self.table.local().member.id));
    }

    /// Reports an event to the application. Returns whether the queue had room.
    pub(crate) fn emit(&mut self, event: Event<A>) -> bool {
        self.report(Report::Event(event))
    }

    /// Does as [`emit`](Self::emit), for any report.
    pub(crate) fn report(&mut self, report: Report<A>) -> bool {
        let kept = self.events.push(report);
        self.stats.events_lost += u64::from(!kept);
        kept
    }
}
