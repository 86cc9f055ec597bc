//! The state that a node's components share, and their restricted view of it.

use alloc::collections::VecDeque;

use super::effect::Effect;
use super::paths::PathStats;
use super::rules::Rules;
use super::timing::Timing;
use crate::events::Report;
use crate::member::Table;
use crate::transport::Transport;
use crate::transport::draft::Draft;
use crate::util::event_queue::EventQueue;
use crate::util::log::Prefix;
use crate::{Address, Config, Event, Instant, NodeId, Stats};

/// Initial capacity of the effect queue, sufficient for steady state.
const EFFECTS: usize = 8;

/// The state that all components of one node share.
#[derive(Clone, Debug)]
pub(crate) struct State<A> {
    pub(crate) now: Instant,
    /// Whether the driver cannot send: probes and rumours wait.
    pub(crate) is_blocked: bool,
    /// Whether this node has stopped: it handles no input and sends nothing any more.
    pub(crate) is_stopped: bool,
    pub(crate) config: Config,
    pub(crate) rules: Rules,
    pub(crate) timing: Timing,
    pub(crate) table: Table<A>,
    pub(crate) transport: Transport<A>,
    pub(crate) paths: PathStats,
    pub(crate) stats: Stats,
    pub(crate) effects: VecDeque<Effect<A>>,
    pub(crate) events: EventQueue<Report<A>>,
}

impl<A: Address> State<A> {
    pub(crate) fn new(now: Instant, config: Config, table: Table<A>, entropy: &[u8; 32]) -> Self {
        // Room for all the messages that one gap can hold back, or for two frames.
        let payload_bytes = config.broadcast.window_bytes.max(2 * config.requests.max_frame);
        Self {
            now,
            is_blocked: false,
            is_stopped: false,
            rules: Rules::of(&config),
            timing: Timing::new(&config),
            transport: Transport::new(now, &config, &table, entropy),
            table,
            paths: PathStats::UNKNOWN,
            stats: Stats::default(),
            effects: VecDeque::with_capacity(EFFECTS),
            events: EventQueue::new(config.queues.max_events, payload_bytes),
            config,
        }
    }

    pub(crate) fn log_prefix(&self) -> Prefix {
        Prefix { now: self.now, node: self.table.local_id() }
    }
}

impl<A> State<A> {
    // Inlining this would add kilobytes to a firmware image.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn cx(&mut self) -> Context<'_, A> {
        Context {
            now: self.now,
            is_blocked: self.is_blocked,
            config: &self.config,
            rules: &self.rules,
            timing: &mut self.timing,
            table: &self.table,
            transport: &mut self.transport,
            paths: &mut self.paths,
            stats: &mut self.stats,
            effects: &mut self.effects,
            events: &mut self.events,
        }
    }
}

/// A component's view of [`State`]. The table is read-only, and other components are reachable only through effects.
pub(crate) struct Context<'a, A> {
    pub(crate) now: Instant,
    pub(crate) is_blocked: bool,
    pub(crate) config: &'a Config,
    pub(crate) rules: &'a Rules,
    pub(crate) timing: &'a mut Timing,
    pub(crate) table: &'a Table<A>,
    pub(crate) transport: &'a mut Transport<A>,
    pub(crate) paths: &'a mut PathStats,
    pub(crate) stats: &'a mut Stats,
    effects: &'a mut VecDeque<Effect<A>>,
    events: &'a mut EventQueue<Report<A>>,
}

impl<A> Context<'_, A> {
    /// Queues an effect. The node runs it at the end of the current input.
    pub(crate) fn push(&mut self, effect: Effect<A>) {
        self.effects.push_back(effect);
    }

    /// Sends a message to a member.
    pub(crate) fn send(&mut self, to: NodeId, draft: impl Into<Draft>) {
        self.push(Effect::Send { to, draft: draft.into() });
    }

    /// Reports an event to the application. Returns whether the queue had room.
    pub(crate) fn emit(&mut self, event: Event<A>) -> bool {
        self.report(Report::Event(event))
    }

    /// Like [`emit`](Self::emit), for any report.
    pub(crate) fn report(&mut self, report: Report<A>) -> bool {
        let kept = self.events.push(report);
        self.stats.events_lost += u64::from(!kept);
        kept
    }

    /// Returns whether the event queue has room for a deferrable payload, and for an urgent one after it.
    pub(crate) fn has_event_headroom(&self) -> bool {
        self.events.has_headroom(2 * self.config.requests.max_frame)
    }

    /// Like [`has_event_headroom`](Self::has_event_headroom), for a deferrable payload of this length.
    pub(crate) fn has_room_for_payload(&self, len: usize) -> bool {
        self.events.has_headroom(len + self.config.requests.max_frame)
    }

    /// Returns whether the event queue has room for the outcome of an operation that can also end later.
    pub(crate) fn has_room_for_outcomes(&self) -> bool {
        self.events.has_room_for_outcomes()
    }
}

impl<A: Address> Context<'_, A> {
    /// Sends a stateless ping, which has no timeout and no retries. It carries the record of `attach`.
    pub(crate) fn ping_once(&mut self, to: NodeId, attach: Option<NodeId>) {
        let nonce = self.table.cookie(&to, 0);
        self.push(Effect::Ping { to, nonce, attach, ring: None });
    }

    /// Pings a member, so that both see the other's digest. The ping carries this node's own record, since
    /// the member may not know it yet.
    pub(crate) fn compare_digests(&mut self, with: NodeId) {
        self.ping_once(with, Some(self.table.local_id()));
    }

    pub(crate) fn log_prefix(&self) -> Prefix {
        Prefix { now: self.now, node: self.table.local_id() }
    }
}
