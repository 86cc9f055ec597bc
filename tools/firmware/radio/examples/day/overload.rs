//! The stations offer ten times what the bus carries, and each writes a key per minute.

use std::time::Duration;

use gossip_core::{CommandError, Event, Instant, Order, Scope, Topic, TopicEvent};
use radio::{Cluster, MEMBERS, id};

use crate::{KEY, MINUTE, heap};

/// Payload bytes per second that a station offers. Each byte has 15 receivers, and the bus carries 3,840 in all.
const RATE: u32 = 10 * 3_840 / 15 / MEMBERS as u32;

/// Returns the peak heap of any station in each hour, and how many messages of this size arrived in all.
pub(crate) fn run(seed: u64, size: u32, hours: u32) -> (Vec<usize>, u32) {
    let mut cluster = Cluster::new(MEMBERS, seed, heap::charge);
    let topic = Topic::new("readings");
    for station in 0..MEMBERS {
        cluster.on(station, |node, _| node.subscribe(topic));
    }
    run_for(&mut cluster, 5 * MINUTE);

    let payload = vec![7; size as usize];
    let spacing = Duration::from_secs(size.into()) / RATE / MEMBERS.into();
    let mut key_due = [Instant::ORIGIN; MEMBERS as usize];
    let mut peaks = Vec::new();
    let mut received = 0;
    for _ in 0..hours {
        let end = cluster.now + 60 * MINUTE;
        while cluster.now < end {
            for (station, key_due) in (0..).zip(&mut key_due) {
                cluster.on(station, |node, now| {
                    let published = node.publish(now, topic, &payload, Order::Fifo);
                    assert!(matches!(published, Ok(_) | Err(CommandError::Busy)));
                    if *key_due <= now {
                        *key_due = now + MINUTE;
                        let value = now.as_micros().to_le_bytes();
                        node.set_key(now, Scope::Own, KEY, &value, None).expect("within the quota");
                    }
                });
                received += run_for(&mut cluster, spacing);
            }
        }
        peaks.push(heap::take_peak());
    }
    (peaks, received)
}

/// Returns the number of messages that stations received from others.
fn run_for(cluster: &mut Cluster, time: Duration) -> u32 {
    let mut received = 0;
    let end = cluster.now + time;
    while cluster.now < end {
        cluster.step(end, &mut |station, event| {
            if let Event::Topic(TopicEvent::Published { origin, .. }) = event {
                received += u32::from(*origin != id(station));
            }
        });
    }
    received
}
