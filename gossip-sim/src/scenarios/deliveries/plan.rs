//! The messages, the faults and the variant of a run, all drawn before it begins.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use gossip_core::config::BroadcastConfig;
use gossip_core::{KeyRing, SealKey, Suite};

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
    /// Makes a member reachable or unreachable. An unreachable member can send, but receives only responses.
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
    /// A `broadcast.max_origins` that forces evictions; see [`tight_max_origins`].
    pub(super) max_origins: Option<u32>,
    /// Ascending by time.
    pub(super) actions: Vec<(Duration, Action)>,
}

impl Plan {
    pub(crate) fn new(seed: u64) -> Self {
        let mut builder = PlanBuilder::new(seed);
        let members: usize = builder.one_of(&[3, 5, 5, 8, 13, 24]);
        let loss = builder.one_of(&[0.0, 0.05, 0.2]);
        let has_zones_or_validation = builder.one_in(3);
        let is_encrypted = builder.one_in(3);
        let evicts_origins = builder.one_in(5);
        // In a slow run, most messages are their publisher's latest for a long time.
        let ticks_per_message = builder.one_of(&[members.div_ceil(4), 10, 40]);
        builder.faults = vec![LastFault::default(); members];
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
        let max_origins = if evicts_origins { tight_max_origins(members, &actions) } else { None };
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
        if let Some(limit) = self.max_origins {
            write!(f, ", max_origins {limit}")?;
        }
        Ok(())
    }
}

/// Returns a limit just above the number of generations that publish within any one minute, or `None` if the whole run
/// does not exceed that limit.
fn tight_max_origins(members: usize, actions: &[(Duration, Action)]) -> Option<u32> {
    let mut restarts = vec![0; members];
    let mut publishers = Vec::new();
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

/// The last fault of a member.
#[derive(Clone, Copy, Default)]
struct LastFault {
    /// The tick at which it ends.
    end: u32,
    suspends: bool,
}

/// The actions so far. Times are ticks.
struct PlanBuilder {
    random: Random,
    actions: Vec<(Duration, Action)>,
    /// By member.
    faults: Vec<LastFault>,
    cut_ends: u32,
    unreachable_ends: u32,
}

impl PlanBuilder {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed, STREAM),
            actions: Vec::new(),
            faults: Vec::new(),
            cut_ends: 0,
            unreachable_ends: 0,
        }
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

    /// Draws a member. Returns `None` if it has a fault at this tick.
    fn draw_healthy(&mut self, tick: u32) -> Option<usize> {
        let member = self.draw(self.faults.len());
        if self.faults[member].end <= tick { Some(member) } else { None }
    }

    fn is_suspended(&self, member: usize, tick: u32) -> bool {
        let fault = self.faults[member];
        fault.suspends && tick < fault.end
    }

    fn add_restart(&mut self, tick: u32) {
        if let Some(member) = self.draw_healthy(tick) {
            self.add(tick, Change::Restart(member));
        }
    }

    /// Adds a fault of 0.1 to 100 s. At most one partition, one unreachable member and a third of the members being
    /// suspended can coincide.
    ///
    /// A member that was suspended may forward messages as younger than they are. Members that have evicted the
    /// publisher meanwhile would report them again, so in a run that evicts origins, suspensions end before that.
    fn add_fault(&mut self, tick: u32, evicts_origins: bool) {
        let Some(member) = self.draw_healthy(tick) else { return };
        let members = self.faults.len();
        let suspended = (0..members).filter(|&member| self.is_suspended(member, tick)).count();
        let shortest = self.one_of(&[2, 20, 200]);
        let end = tick + (shortest + self.draw(9 * shortest + 1)) as u32;
        let is_too_long = evicts_origins && TICK * (end - tick) > MIN_RETENTION;
        let (change, recovery) = match self.draw(7) {
            0..=2 if self.cut_ends <= tick => {
                let side = self.draw_side(member);
                self.cut_ends = end;
                (Change::Cut(side), Change::Heal)
            }
            3 | 4 if suspended < members / 3 && !is_too_long => {
                self.faults[member] = LastFault { end, suspends: true };
                let suspend = if self.one_in(2) { Change::Pause } else { Change::Sleep };
                (suspend(member), Change::Resume(member))
            }
            5 if self.unreachable_ends <= tick => {
                self.faults[member] = LastFault { end, suspends: false };
                self.unreachable_ends = end;
                (Change::Reachable(member, false), Change::Reachable(member, true))
            }
            6 => return self.add(tick, Change::Restart(member)),
            _ => return,
        };
        self.add(tick, change);
        self.add(end, recovery);
    }

    /// Draws one side of a partition. It contains `member` but never the next member, so neither side is empty.
    fn draw_side(&mut self, member: usize) -> Vec<usize> {
        let members = self.faults.len();
        if self.one_in(2) {
            return vec![member];
        }
        let excluded = (member + 1) % members;
        let mut side = Vec::new();
        for other in 0..members {
            if other == member || (other != excluded && self.one_in(2)) {
                side.push(other);
            }
        }
        side
    }

    /// Adds a message from one member, or occasionally from every member.
    fn add_messages(&mut self, tick: u32) {
        let members = self.faults.len();
        let publisher = self.draw(members);
        let publishers = if self.one_in(30) { 0..members } else { publisher..publisher + 1 };
        for member in publishers {
            let len = if self.one_in(20) { self.one_of(&[2_000, 6_000, 40_000]) } else { 40 };
            let topic = self.draw(TOPICS);
            if !self.is_suspended(member, tick) {
                self.actions.push((TICK * tick, Action::Publish { member, topic, len }));
            }
        }
    }
}
