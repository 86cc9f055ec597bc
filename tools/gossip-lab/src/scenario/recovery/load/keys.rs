//! The keys workload: steady writes, a batch with large values, and the check that every member has them.

use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::time::Duration;

use gossip_core::{Instant, Scope};
use gossip_sim::Sim;
use gossip_sim::raw::Random;

use super::{Crossing, Generator, Symptom, Workload, draw_member};
use crate::scenario::Error;
use crate::scenario::statistics::log_uniform;

/// A random stream that neither a node nor the plan uses.
const STREAM: u64 = u64::MAX - 9;

/// The time in which a steady write must reach every member.
const MAX_STALENESS: Duration = Duration::from_secs(10);

/// The allowance for the key, the version and the headers of one copy, in bytes.
const OVERHEAD: usize = 100;

/// The largest cluster in which a write should cost one copy per member.
const SMALL_CLUSTER: usize = 64;

/// What the members write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keys {
    /// The seconds between two steady writes. It divides the time over which traffic is measured.
    period: u64,
    small_len: usize,
    large_len: usize,
    /// The number of small and of large values in the batch.
    small_values: usize,
    large_values: usize,
    /// The longest time that the batch may need on a link.
    batch_seconds: f64,
}

impl Keys {
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            period: [2, 3, 5][random.below(3) as usize],
            small_len: log_uniform(random, 16.0, 1_000.0) as usize,
            large_len: log_uniform(random, 50e3, 1e6) as usize,
            small_values: log_uniform(random, 2.0, 500.0) as usize,
            large_values: 1 + random.below(3) as usize,
            batch_seconds: log_uniform(random, 15.0, 120.0),
        }
    }

    /// Returns the budget of the steady writes on a link between zones, in bytes per second: a copy for each of two
    /// gateways.
    fn zone_budget(&self) -> f64 {
        (2 * (self.small_len + OVERHEAD)) as f64 / self.period as f64
    }

    /// Returns the budget of the steady writes for each member behind any other link, in bytes per second. It covers
    /// pushes and adverts.
    fn member_budget(&self, members: usize) -> f64 {
        let copy = self.small_len + OVERHEAD;
        let bytes = if members <= SMALL_CLUSTER { copy + 400 } else { 3 * copy + 1_500 };
        bytes as f64 / self.period as f64
    }

    fn batch(self) -> impl Iterator<Item = usize> {
        let large = std::iter::repeat_n(self.large_len, self.large_values);
        large.chain(std::iter::repeat_n(self.small_len, self.small_values))
    }
}

impl Workload for Keys {
    fn budget(&self, crossing: Crossing) -> f64 {
        if crossing.is_between_zones {
            self.zone_budget()
        } else {
            self.member_budget(crossing.members) * crossing.copies as f64
        }
    }

    fn batch_rate(&self) -> f64 {
        self.batch().map(|len| len + OVERHEAD).sum::<usize>() as f64 / self.batch_seconds
    }

    fn start(&self, seed: u64) -> Box<dyn Generator> {
        Box::new(Writer::new(*self, seed))
    }
}

impl Display for Keys {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { period, small_len, small_values, large_values, .. } = self;
        let large_kb = self.large_len / 1_000;
        write!(f, "{small_len} B every {period}s, ")?;
        write!(f, "batch of {large_values} x {large_kb} kB and {small_values} x {small_len} B")
    }
}

/// The only write to a key.
struct Write {
    writer: usize,
    scope: Scope,
    key: String,
    value: Vec<u8>,
    at: Instant,
    /// From when a member without the key has not recovered.
    due: Instant,
}

impl Write {
    fn read<'a>(&self, sim: &'a Sim, member: usize) -> Option<&'a [u8]> {
        let keys = sim.is_present(member).then(|| sim.node(member).keys())?;
        let found = match self.scope {
            Scope::Own => keys.get(&sim.id(self.writer), self.key.as_bytes()),
            _ => keys.get_shared(self.key.as_bytes()),
        };
        found.map(|found| found.value)
    }

    fn missing_on(&self, sim: &Sim) -> impl Iterator<Item = usize> {
        sim.present().filter(|&member| self.read(sim, member).is_none())
    }

    fn describe(&self, sim: &Sim) -> String {
        let Self { writer, scope, key, .. } = self;
        let len = self.value.len();
        let age = sim.now().saturating_duration_since(self.at).as_secs();
        format!("{key} ({scope:?}, {len} B, written by member {writer} {age}s earlier)")
    }
}

/// Writes keys on random members, and remembers which keys the cluster must have.
struct Writer {
    workload: Keys,
    random: Random,
    next_key: usize,
    writes: Vec<Write>,
    /// The number of leading `writes` that have reached every member.
    replicated: usize,
}

impl Writer {
    fn new(workload: Keys, seed: u64) -> Self {
        let random = Random::new(seed, STREAM);
        Self { workload, random, next_key: 0, writes: Vec::new(), replicated: 0 }
    }

    fn write(&mut self, sim: &mut Sim, len: usize) {
        let Some(writer) = draw_member(sim, &mut self.random) else { return };
        let scope = if self.random.below(2) == 0 { Scope::Own } else { Scope::Shared };
        let key = format!("load/{}", self.next_key);
        self.next_key += 1;
        let mut value = Vec::new();
        while value.len() < len {
            let block: [u8; 32] = self.random.bytes();
            value.extend(block);
        }
        value.truncate(len);
        sim.command(writer, |node, now| node.set_key(now, scope, key.as_bytes(), &value, None))
            .unwrap_or_else(|error| panic!("member {writer} failed to write {key}: {error}"));
        let at = sim.now();
        self.writes.push(Write { writer, scope, key, value, at, due: at + MAX_STALENESS });
    }

    /// Returns whether every member has received the keys that are due.
    fn is_replicated(&mut self, sim: &Sim) -> bool {
        while let Some(write) = self.writes.get(self.replicated) {
            if write.missing_on(sim).next().is_some() {
                return sim.now() < write.due;
            }
            self.replicated += 1;
        }
        true
    }
}

impl Generator for Writer {
    fn label(&self) -> &'static str {
        "keys missing"
    }

    fn tick(&mut self, sim: &mut Sim, elapsed: Duration) {
        let second = sim.now().saturating_duration_since(Instant::ORIGIN).as_secs();
        if elapsed.subsec_nanos() == 0 && second.is_multiple_of(self.workload.period) {
            self.write(sim, self.workload.small_len);
        }
    }

    fn sample(&mut self, sim: &Sim) -> Option<Symptom> {
        if self.is_replicated(sim) {
            None
        } else {
            Some(Symptom::current("a steady write is late"))
        }
    }

    fn write_batch(&mut self, sim: &mut Sim) {
        for len in self.workload.batch() {
            self.write(sim, len);
        }
    }

    /// Forgets the keys whose owner or last replica has just stopped.
    fn forget_lost(&mut self, sim: &Sim) {
        self.replicated = 0;
        self.writes.retain(|write| match write.scope {
            Scope::Own => sim.is_present(write.writer),
            _ => sim.present().any(|member| write.read(sim, member).is_some()),
        });
    }

    /// Makes all writes so far due, also on members that have just started.
    fn begin_recovery(&mut self, now: Instant) {
        self.replicated = 0;
        for write in &mut self.writes {
            write.due = now;
        }
    }

    fn backlog(&self, sim: &Sim, site: &Range<usize>, copies: usize) -> usize {
        let is_bus = site.len() == sim.len();
        let crosses = |write: &&Write| {
            is_bus || !site.contains(&write.writer) || write.read(sim, write.writer).is_none()
        };
        let bytes = |write: &Write| {
            let receivers = write.missing_on(sim).filter(|member| site.contains(member));
            receivers.take(copies).count() * (write.value.len() + OVERHEAD)
        };
        self.writes.iter().filter(crosses).map(bytes).sum()
    }

    /// Checks that every member has the right value of each key that is due. Reads all values.
    fn check(&self, sim: &Sim) -> Result<(), Error> {
        let due = || self.writes.iter().filter(|write| write.due <= sim.now());
        for write in due() {
            let differs =
                |&member: &usize| write.read(sim, member).is_some_and(|it| it != write.value);
            if let Some(member) = sim.present().find(differs) {
                return Err(format!(
                    "member {member} has a wrong value of {}",
                    write.describe(sim)
                ));
            }
        }
        let mut missing = due().filter(|write| write.missing_on(sim).next().is_some());
        let Some(oldest) = missing.next() else { return Ok(()) };
        let members: Vec<_> = oldest.missing_on(sim).collect();
        Err(format!(
            "{} of {} keys are missing, first {} on {} members such as {:?}",
            1 + missing.count(),
            due().count(),
            oldest.describe(sim),
            members.len(),
            &members[..members.len().min(8)],
        ))
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::Config;
    use gossip_sim::SimConfig;

    use super::*;

    #[test]
    fn key_is_backlog_and_fails_the_check_until_it_arrives() {
        let mut sim = Sim::formed_cluster(4, SimConfig::new(1), &Config::lan());
        let mut writer = Writer::new(Keys::draw(&mut Random::new(1, 0)), 1);
        writer.write(&mut sim, 900);
        assert!(writer.is_replicated(&sim), "the key is not due yet");

        writer.begin_recovery(sim.now());
        let both_sites =
            |copies| writer.backlog(&sim, &(0..2), copies) + writer.backlog(&sim, &(2..4), copies);
        assert_eq!([both_sites(1), both_sites(2)], [1_000, 2_000]);
        assert_eq!(writer.backlog(&sim, &(0..4), 4), 3_000);
        assert!(!writer.is_replicated(&sim));
        assert!(writer.check(&sim).unwrap_err().contains("on 3 members"));

        sim.run_for(MAX_STALENESS);
        assert!(writer.is_replicated(&sim));
        assert_eq!(writer.check(&sim), Ok(()));

        writer.writes[0].value[899] ^= 1;
        assert!(writer.check(&sim).unwrap_err().contains("wrong value"));
    }
}
