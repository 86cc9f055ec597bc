//! The messages, the faults and the variant of a run, all drawn before it begins.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use gossip_core::{BroadcastConfig, KeyRing, SealKey, Suite};

use super::{MIN_RETENTION, WINDOW};
use crate::Access;
use crate::random::Random;

/// Random streams that no member uses: for the actions, and for the links.
const STREAM: u64 = u64::MAX - 11;
const LINKS: u64 = u64::MAX - 31;

/// All times of a run are multiples of this.
pub(super) const TICK: Duration = Duration::from_millis(50);

/// The number of ticks in which messages are published and faults begin: two minutes.
const TICKS: u32 = 2_400;

/// The number of topics on nodes.
pub(crate) const TOPICS: usize = 2;

/// The beginning or the end of a fault.
#[derive(Clone)]
pub(crate) enum Change {
    Restart(usize),
    Pause(usize),
    Sleep(usize),
    Resume(usize),
    /// Cuts these members off from the others.
    Cut(Vec<usize>),
    Heal,
    /// While a member is not reachable, it can send and gets answers, but nothing else.
    Reachable(usize, bool),
}

pub(super) enum Action {
    Publish { member: usize, topic: usize, len: usize },
    Change(Change),
}

pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) members: usize,
    pub(crate) loss: f64,
    /// The links of the members, in the runs that limit them.
    pub(crate) access: Vec<Access>,
    /// Whether nodes are in zones, and the members of a swarm validate messages.
    pub(crate) has_zones_or_validation: bool,
    pub(super) is_encrypted: bool,
    /// A limit that the generations which publish in the run exceed, but not those of any one minute.
    pub(super) max_origins: Option<u32>,
    /// Ascending by time.
    pub(super) actions: Vec<(Duration, Action)>,
}

impl Plan {
    pub(crate) fn new(seed: u64) -> Self {
        let mut builder = PlanBuilder::new(seed);
        let members: usize = builder.one_of(&[3, 5, 5, 8, 13, 24]);
        let loss = builder.one_of(&[0.0, 0.05, 0.2]);
        let [has_zones_or_validation, is_encrypted, evicts_origins] =
            [3, 3, 5].map(|runs| builder.one_in(runs));
        // In a slow run most messages stay the last one of their publisher for long.
        let ticks_per_message = builder.one_of(&[members.div_ceil(4), 10, 40]);
        builder.faults = vec![(0, false); members];
        for tick in 0..TICKS {
            if builder.one_in(120) {
                builder.add_fault(tick, evicts_origins);
            }
            if evicts_origins && builder.one_in(80) {
                builder.add_restart(tick);
            }
            if builder.one_in(ticks_per_message) {
                builder.add_messages(tick);
            }
        }
        let mut actions = builder.actions;
        actions.sort_by_key(|(at, _)| *at);
        let max_origins = evicts_origins.then(|| tight_max_origins(members, &actions)).flatten();
        let mut links = Random::new(seed, LINKS);
        let limited = if links.below(3) == 0 { members } else { 0 };
        let access = (0..limited).map(|_| Access::random(&mut links)).collect();
        Self {
            seed,
            members,
            loss,
            access,
            has_zones_or_validation,
            is_encrypted,
            max_origins,
            actions,
        }
    }

    pub(crate) fn configure(&self, config: &mut BroadcastConfig) {
        config.window = WINDOW;
        config.max_origins = self.max_origins.unwrap_or(config.max_origins);
    }

    pub(crate) fn keyring(&self) -> KeyRing {
        let key = self.is_encrypted.then(|| SealKey::new(Suite::default(), [7; 32]));
        key.map(KeyRing::from).unwrap_or_default()
    }
}

impl Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, members, loss, .. } = self;
        write!(f, "seed {seed}, {members} members, loss {loss}")?;
        if self.has_zones_or_validation {
            f.write_str(", zones or validation")?;
        }
        if !self.access.is_empty() {
            f.write_str(", limited links")?;
        }
        if self.is_encrypted {
            f.write_str(", encrypted")?;
        }
        self.max_origins.map_or(Ok(()), |limit| write!(f, ", max_origins {limit}"))
    }
}

/// Returns a number above that of the generations which publish within any minute, if more publish in all.
fn tight_max_origins(members: usize, actions: &[(Duration, Action)]) -> Option<u32> {
    let (mut restarts, mut publishers) = (vec![0; members], Vec::new());
    for (at, action) in actions {
        match *action {
            Action::Publish { member, .. } => publishers.push((*at, (member, restarts[member]))),
            Action::Change(Change::Restart(member)) => restarts[member] += 1,
            Action::Change(_) => {}
        }
    }
    let within = |from: usize, span: Duration| {
        let later =
            publishers[from..].iter().take_while(|(at, _)| *at - publishers[from].0 <= span);
        later.map(|(_, generation)| generation).collect::<BTreeSet<_>>().len() as u32
    };
    let limit = (0..publishers.len()).map(|from| within(from, 2 * WINDOW)).max()? + 1;
    (limit < within(0, Duration::MAX)).then_some(limit)
}

/// The actions so far. Times are ticks.
struct PlanBuilder {
    random: Random,
    actions: Vec<(Duration, Action)>,
    /// By member: when its last fault ends, and whether that suspends it.
    faults: Vec<(u32, bool)>,
    cut_ends: u32,
    unreachable_ends: u32,
}

impl PlanBuilder {
    fn new(seed: u64) -> Self {
        let (random, actions, faults) = (Random::new(seed, STREAM), Vec::new(), Vec::new());
        Self { random, actions, faults, cut_ends: 0, unreachable_ends: 0 }
    }

    fn draw(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn one_in(&mut self, cases: usize) -> bool {
        self.draw(cases) == 0
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.draw(choices.len())]
    }

    fn add(&mut self, tick: u32, change: Change) {
        self.actions.push((TICK * tick, Action::Change(change)));
    }

    /// Draws a member, unless that has a fault.
    fn draw_healthy(&mut self, tick: u32) -> Option<usize> {
        Some(self.draw(self.faults.len())).filter(|&member| self.faults[member].0 <= tick)
    }

    fn is_suspended(&self, member: usize, tick: u32) -> bool {
        matches!(self.faults[member], (end, true) if tick < end)
    }

    fn add_restart(&mut self, tick: u32) {
        if let Some(member) = self.draw_healthy(tick) {
            self.add(tick, Change::Restart(member));
        }
    }

    /// Adds a fault of 0.1 to 100 s. One cut, one unreachable member and a third of all suspended may coincide.
    ///
    /// A suspended member may pass on what it had as younger than it is. Those that have forgotten the publisher
    /// meanwhile report that again, so in a run that evicts origins, a suspension ends before they can.
    fn add_fault(&mut self, tick: u32, evicts_origins: bool) {
        let Some(member) = self.draw_healthy(tick) else { return };
        let members = self.faults.len();
        let suspended = (0..members).filter(|&member| self.is_suspended(member, tick)).count();
        let shortest = self.one_of(&[2, 20, 200]);
        let end = tick + (shortest + self.draw(9 * shortest + 1)) as u32;
        let (change, recovery) = match self.draw(7) {
            0..=2 if self.cut_ends <= tick => {
                let (is_alone, other) = (self.one_in(2), (member + 1) % members);
                let side = (0..members)
                    .filter(|&it| it == member || it != other && !is_alone && self.one_in(2));
                let side = side.collect();
                self.cut_ends = end;
                (Change::Cut(side), Change::Heal)
            }
            3 | 4
                if suspended < members / 3
                    && !(evicts_origins && TICK * (end - tick) > MIN_RETENTION) =>
            {
                self.faults[member] = (end, true);
                let suspend = if self.one_in(2) { Change::Pause } else { Change::Sleep };
                (suspend(member), Change::Resume(member))
            }
            5 if self.unreachable_ends <= tick => {
                (self.faults[member], self.unreachable_ends) = ((end, false), end);
                (Change::Reachable(member, false), Change::Reachable(member, true))
            }
            6 => return self.add(tick, Change::Restart(member)),
            _ => return,
        };
        self.add(tick, change);
        self.add(end, recovery);
    }

    /// Adds a message of one member, or now and then one of each.
    fn add_messages(&mut self, tick: u32) {
        let (members, one) = (self.faults.len(), self.draw(self.faults.len()));
        for member in if self.one_in(30) { 0..members } else { one..one + 1 } {
            let len = if self.one_in(20) { self.one_of(&[2_000, 6_000, 40_000]) } else { 40 };
            let topic = self.draw(TOPICS);
            if !self.is_suspended(member, tick) {
                self.actions.push((TICK * tick, Action::Publish { member, topic, len }));
            }
        }
    }
}
