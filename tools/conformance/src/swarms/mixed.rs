//! One swarm of all adapters.

use std::time::Instant;

use gossip_driver::swarm::{Event, Events, Stats, Swarm, Update};

use super::{Start, joined, member, text};
use crate::wait::done;

/// Number of members that publish, at most.
const PUBLISHERS: usize = 10;

/// Each message reaches each member once, in its publisher's order.
///
/// `SWARM_MEMBERS` and `SWARM_MESSAGES` in the environment set the size. All messages are published at once.
pub fn one_swarm_of_all_adapters(adapters: &[Start]) {
    let size = number("SWARM_MEMBERS", 24);
    let messages = number("SWARM_MESSAGES", 100);
    let publishers = PUBLISHERS.min(size);
    let began = Instant::now();
    let mut members = vec![member(adapters[0]).start().unwrap()];
    for &start in adapters.iter().cycle().take(size).skip(1) {
        members.push(joined(member(start), &members[0]));
    }
    println!("{size} members joined in {:.1?}", began.elapsed());

    let began = Instant::now();
    let mut readers = Vec::from_iter(members.iter().map(|member| Reader::new(member, publishers)));
    for number in 0..messages {
        done(members[number % publishers].publish(number.to_string())).unwrap();
    }
    for reader in &mut readers {
        reader.read(messages);
    }
    println!("{messages} messages reached each of them in {:.1?}", began.elapsed());
    print_counters(&members);

    let shutdowns: Vec<_> = members.iter().map(Swarm::shutdown).collect();
    for shutdown in shutdowns {
        done(shutdown);
    }
    for update in readers.iter_mut().flat_map(|reader| reader.events.iter()) {
        assert!(
            !matches!(update, Update::Event(Event::Message(_) | Event::Gap { .. })),
            "{update}"
        );
    }
}

struct Reader {
    events: Events,
    /// The number of the next message of each publisher. They take turns.
    expected: Vec<usize>,
}

impl Reader {
    fn new(member: &Swarm, publishers: usize) -> Self {
        Self { events: member.events(), expected: (0..publishers).collect() }
    }

    fn read(&mut self, count: usize) {
        let publishers = self.expected.len();
        for _ in 0..count {
            let number: usize = text(&mut self.events).parse().unwrap();
            assert_eq!(number, self.expected[number % publishers]);
            self.expected[number % publishers] += publishers;
        }
    }
}

fn print_counters(members: &[Swarm]) {
    let sum =
        |counter: fn(Stats) -> u64| members.iter().map(Swarm::stats).map(counter).sum::<u64>();
    println!(
        "copies: {} learned, {} repeated, {} handed over",
        sum(|stats| stats.broadcast.learned),
        sum(|stats| stats.broadcast.repeated),
        sum(|stats| stats.broadcast.handed_over),
    );
}

fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("it is a number"))
}
