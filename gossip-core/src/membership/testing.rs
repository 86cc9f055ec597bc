//! A test harness for one component: a member list, and the effects that the component queues.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::{Deref, DerefMut};
use core::time::Duration;

use super::context::{Context, State};
use super::effect::Effect;
use super::timing::backoff::Signal;
use crate::id::ShortId;
use crate::member::{Accusation, Claim, Level, Member, Meta, Phase, Table, VERSIONS};
use crate::replica::{Entry, Records, View};
use crate::transport::source::{Source, Via};
use crate::util::event_queue::EventQueue;
use crate::util::hash::HashKey;
use crate::wire::Protection;
use crate::{Config, Epoch, Event, Incarnation, Instant, NodeId, Tags};

pub(crate) struct World(State<u32>);

impl Deref for World {
    type Target = State<u32>;

    fn deref(&self) -> &State<u32> {
        &self.0
    }
}

impl DerefMut for World {
    fn deref_mut(&mut self) -> &mut State<u32> {
        &mut self.0
    }
}

pub(crate) fn id(index: u32) -> NodeId {
    NodeId::from_u128(u128::from(index))
}

pub(crate) fn claim(index: u32, number: u32) -> Claim<u32, Meta> {
    let incarnation = Incarnation { epoch: Epoch::new(1).unwrap(), nonce: 0, number };
    Claim { incarnation, phase: Phase::Up, versions: VERSIONS, address: index, meta: Meta::new() }
}

/// Returns the claim of a member with tags.
pub(crate) fn tagged<V: Into<String>>(
    index: u32,
    number: u32,
    tags: impl IntoIterator<Item = (&'static str, V)>,
) -> Claim<u32, Meta> {
    Claim { meta: Tags::from_iter(tags).to_meta().into(), ..claim(index, number) }
}

impl World {
    /// Creates node 0, which knows nodes 1 to `peers`.
    pub(crate) fn new(config: Config, peers: u32) -> Self {
        let mut world = Self::of(Member::new(id(0), claim(0, 0)), config);
        for index in 1..=peers {
            world.learn(index, 0);
        }
        world
    }

    /// Creates node `own` of a cluster in which node `i` is in `zones[i]`.
    pub(crate) fn in_zones(own: u32, zones: &[impl AsRef<str>]) -> Self {
        let claim = |index: u32| tagged(index, 0, [("zone", zones[index as usize].as_ref())]);
        let mut world = Self::of(Member::new(id(own), claim(own)), Config::lan());
        for index in (0..zones.len() as u32).filter(|index| *index != own) {
            world.table.merge(Instant::ORIGIN, id(index), &claim(index), None, Duration::ZERO);
            world.table.verify(Instant::ORIGIN, &id(index), &index);
        }
        world
    }

    /// Raises the backoff level, by a signal about a member.
    pub(crate) fn back_off(&mut self, index: u32) {
        let (now, short) = (self.now, self.table.short(&id(index)));
        self.timing.backoff.on_signal(now, short, Signal::Strong);
        self.timing.backoff.raise_early(now);
    }

    fn of(own: Member<u32>, config: Config) -> Self {
        let cluster = HashKey::of_cluster("test");
        let secret = HashKey::new(1, 2);
        let table = Table::new(own, &config, cluster, secret);
        let mut state = State::new(Instant::ORIGIN, config, table, &[0; 32]);
        state.events = EventQueue::new(1 << 20, 1 << 30);
        Self(state)
    }

    /// Calls a component that replicates the members.
    pub(crate) fn with_members<T>(
        &mut self,
        call: impl FnOnce(&mut Context<'_, u32>, View<'_>) -> T,
    ) -> T {
        let cx = &mut self.cx();
        call(cx, cx.table)
    }

    pub(crate) fn wait(&mut self, millis: u64) {
        self.now = self.now + Duration::from_millis(millis);
    }

    pub(crate) fn learn(&mut self, index: u32, number: u32) {
        let now = self.now;
        self.table.merge(now, id(index), &claim(index, number), None, Duration::ZERO);
        self.table.verify(now, &id(index), &index);
    }

    /// Marks members as leaving.
    pub(crate) fn leave(&mut self, indices: impl IntoIterator<Item = u32>) {
        for index in indices {
            let leaving = Claim { phase: Phase::Leaving, ..claim(index, 0) };
            let now = self.now;
            self.table.merge(now, id(index), &leaving, None, Duration::ZERO);
        }
    }

    pub(crate) fn accuse(&mut self, index: u32, level: Level, accuser: u32) {
        let incarnation = self.table.get(&id(index)).unwrap().member.incarnation();
        let accusation = Accusation::new(incarnation, level, ShortId(accuser));
        let now = self.now;
        self.table.accuse(now, &id(index), &accusation, Duration::ZERO);
    }

    /// Takes the effects of the component under test, in order.
    pub(crate) fn effects(&mut self) -> Vec<Effect<u32>> {
        self.effects.drain(..).collect()
    }

    /// Takes the events that the component under test has reported.
    pub(crate) fn reported(&mut self) -> Vec<Event<u32>> {
        core::iter::from_fn(|| self.events.pop()).map(Event::from).collect()
    }
}

/// Returns the source of a message from member 1, at its verified address.
pub(crate) fn source(world: &World, via: Via) -> Source<'static, u32> {
    Source {
        address: &1,
        via,
        sender: world.table.short(&id(1)),
        member: Some(id(1)),
        is_verified: true,
        has_answered: false,
        has_forged: false,
        was_refused: false,
        was_live_refused: false,
        protection: Protection::Plain,
        is_for_us: true,
    }
}

/// Iterates over the visible records of a set, in the order of their short ids.
pub(crate) fn in_order<E: Entry>(records: &Records<E>) -> impl Iterator<Item = &E> {
    records
        .order()
        .slots_from(0)
        .map(|slot| records.slot(slot))
        .filter(|entry| !entry.is_hidden_from_peers())
}
