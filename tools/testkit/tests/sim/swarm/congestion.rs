//! Swarms on links with limited bandwidth.

use gossip_core::swarm::ContactEvent;
use gossip_sim::{Access, Link};

use super::*;

fn limit_uplink(sim: &mut SwarmSim, member: usize, mbit: f64) {
    let link = Link::mbit(mbit).queue(Duration::from_millis(300));
    sim.set_access(member, Access::default().uplink(link));
}

#[test]
fn all_publish_at_once_and_few_fragments_arrive_twice() {
    let mut sim = swarm(12, Config::default());
    for member in 0..12 {
        limit_uplink(&mut sim, member, 1.0);
        sim.publish(member, &vec![7; 64 << 10]).unwrap();
    }
    let (_, gaps, missing) = outcome(&mut sim, 15 * SECOND);
    assert_eq!((gaps, missing), (0, 0));
    let learned = total(&sim, |stats| stats.broadcast.learned);
    assert!(total(&sim, |stats| stats.broadcast.repeated) < learned / 5);
}

#[test]
fn payload_may_take_longer_than_the_window() {
    let mut sim = swarm(5, Config::default());
    limit_uplink(&mut sim, 0, 0.2);
    sim.publish(0, &vec![7; 1 << 20]).unwrap();
    assert_eq!(outcome(&mut sim, 40 * SECOND).2, 4);
    let (_, gaps, missing) = outcome(&mut sim, 30 * SECOND);
    assert_eq!((gaps, missing), (0, 0));
}

#[test]
fn small_path_mtu_is_reported() {
    let mut sim = swarm(2, Config::default());
    let events = events_of(&mut sim, 0);
    sim.set_access(1, Access::default().mtu(1_000));
    sim.publish(0, &[7; 5_000]).unwrap();
    sim.run_for(30 * SECOND);
    let is_warning = |event: &Event<u32>| {
        matches!(event, Event::Contact(ContactEvent::LargeDatagramsLost { .. }))
    };
    assert_eq!(events.try_iter().filter(is_warning).count(), 1);
}
