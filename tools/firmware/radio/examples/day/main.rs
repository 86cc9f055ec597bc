//! Sixteen encrypted stations share the bus for a simulated day. Each publishes 32 bytes per minute, and writes a key
//! per hour. The run fails on a false death, a lost message or key, or a station with more than 80 KiB of heap.
//!
//! They then overload the bus, and their heap must stay bounded.
//!
//! The optional arguments are the seed of the packet loss, and the hours of overload.

mod heap;
mod overload;

use std::time::Duration;

use gossip_core::{Event, Instant, MemberEvent, Order, Scope, Topic, TopicEvent};
use radio::{Cluster, MEMBERS, id};

const MINUTE: Duration = Duration::from_secs(60);
const MINUTES: u32 = 24 * 60;
const MAX_HEAP: usize = 80 << 10;
/// Under overload: the message size, the limit of the heap, and the least number of deliveries per hour.
const OVERLOADS: [(u32, usize, u32); 2] = [(32, 228 << 10, 10_000), (1_024, 184 << 10, 1)];
const STATIONS: usize = MEMBERS as usize;
const KEY: &[u8] = b"total";

fn main() {
    let mut args = std::env::args().skip(1);
    let seed = args.next().map_or(1, |seed| seed.parse().expect("the seed is a number"));
    let hours = args.next().map_or(4, |hours| hours.parse().expect("the hours are a number"));
    assert!(hours >= 2, "growth shows only after two hours");
    for (name, spacing) in [("in turn", MINUTE / MEMBERS.into()), ("all at once", Duration::ZERO)] {
        let utilisation = Day::new(seed).run(spacing);
        let heap = heap::take_peak();
        println!("publishing {name}: nothing lost, bus {utilisation}% busy, heap {heap} bytes");
        assert!(heap <= MAX_HEAP, "a station takes too much memory");
    }
    for (size, max_heap, min_rate) in OVERLOADS {
        let (peaks, received) = overload::run(seed, size, hours);
        println!("overload with {size} bytes: {received} deliveries, heap {peaks:?} bytes by hour");
        assert!(received >= min_rate * hours, "the cluster has fallen apart");
        let (early, late) = peaks.split_at(peaks.len().div_ceil(2));
        let max = |peaks: &[usize]| peaks.iter().copied().max().unwrap_or(0);
        assert!(max(&peaks) <= max_heap, "an overloaded station takes too much memory");
        // The peak of an hour varies by up to 5%.
        assert!(max(late) <= max(early) * 105 / 100, "the heap grows with time");
    }
}

struct Day {
    cluster: Cluster,
    /// Number of messages, by receiver and publisher.
    received: [[u32; STATIONS]; STATIONS],
}

impl Day {
    fn new(seed: u64) -> Self {
        Self { cluster: Cluster::new(MEMBERS, seed, heap::charge), received: Default::default() }
    }

    /// Runs the day with this time between two stations' messages. Returns the bus utilisation in percent.
    fn run(mut self, spacing: Duration) -> u64 {
        let topic = Topic::new("readings");
        for station in 0..MEMBERS {
            self.cluster.on(station, |node, _| node.subscribe(topic));
        }
        let start = Instant::ORIGIN + 5 * MINUTE;
        for minute in 0..MINUTES {
            for station in 0..MEMBERS {
                self.run_to(start + MINUTE * minute + spacing * station.into());
                let reading = reading(station, minute);
                self.cluster.on(station, |node, now| {
                    node.publish(now, topic, &reading, Order::Fifo).expect("no backpressure");
                    if minute % 60 == key_minute(station) {
                        node.set_key(now, Scope::Own, KEY, &reading, None)
                            .expect("within the quota");
                    }
                });
            }
        }
        self.run_to(self.cluster.now + 5 * MINUTE);
        self.check();
        100 * self.cluster.bus.busy_time() / self.cluster.now.as_micros()
    }

    fn run_to(&mut self, end: Instant) {
        while self.cluster.now < end {
            let seconds = self.cluster.now.as_micros() / 1_000_000;
            self.cluster.step(end, &mut |station, event| match event {
                Event::Topic(TopicEvent::Published { payload, .. }) => {
                    let count = &mut self.received[usize::from(station)][usize::from(payload[0])];
                    assert_eq!(*payload, reading(payload[0].into(), *count), "once, and in order");
                    *count += 1;
                }
                Event::Topic(TopicEvent::Gap { .. })
                | Event::Member(MemberEvent::Failed { .. })
                | Event::Lagged { .. } => panic!("station {station} after {seconds} s: {event:?}"),
                _ => {}
            });
        }
    }

    fn check(&self) {
        assert_eq!(self.received, [[MINUTES; STATIONS]; STATIONS]);
        for node in &self.cluster.nodes {
            for station in 0..MEMBERS {
                let held = node.keys().get(&id(station), KEY).expect("the key has arrived");
                assert_eq!(held.value, reading(station, MINUTES - 60 + key_minute(station)));
            }
        }
    }
}

/// Returns the minute of each hour in which a station writes its key.
fn key_minute(station: u16) -> u32 {
    u32::from(station * 60 / MEMBERS)
}

fn reading(station: u16, minute: u32) -> [u8; 32] {
    let mut reading = [station as u8; 32];
    reading[1..5].copy_from_slice(&minute.to_le_bytes());
    reading
}
