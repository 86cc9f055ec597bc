//! The members of an idle swarm allocate nothing.

use std::time::Duration;

use gossip_core::Instant;
use gossip_core::swarm::{Config, Swarm};
use stats_alloc::Region;
use testkit::swarm::Net;
use testkit::swarm::security::Security;

use crate::{HEAP, lock_heap};

#[test]
fn idle_members_allocate_nothing() {
    let _guard = lock_heap();
    for (count, is_sealed) in [(32, false), (4, true)] {
        let security = Security { is_sealed, ..Security::default() };
        let Net { mut members, mut now, .. } = Net::joined(count, security, &Config::default());
        rounds(&mut members, &mut now, 240);
        let before: Vec<_> = members.iter().map(sent).collect();
        // The test harness may allocate at any moment, but not in both spans.
        let spans = [(); 2].map(|()| {
            let region = Region::new(HEAP);
            rounds(&mut members, &mut now, 240);
            region.change().allocations + region.change().reallocations
        });
        assert!(spans.contains(&0), "{spans:?} allocations of {count} members");
        assert!(members.iter().zip(before).all(|(member, before)| sent(member) > before + 24));
    }
}

fn sent(member: &Swarm<u32>) -> u64 {
    member.stats().datagrams.sent
}

/// Runs rounds of pings on a perfect network that allocates nothing itself.
fn rounds(members: &mut [Swarm<u32>], now: &mut Instant, count: usize) {
    for _ in 0..count {
        *now = *now + Duration::from_millis(500);
        for member in 0..members.len() {
            members[member].handle_timeout(*now);
            drain(members, *now, member);
        }
    }
}

fn drain(members: &mut [Swarm<u32>], now: Instant, member: usize) {
    let mut buf = [0; 1_200];
    while let Some(transmit) = members[member].poll_transmit(now, &mut buf) {
        let to = transmit.to as usize;
        let len = transmit.bytes.len();
        members[to].handle_datagram(now, &(member as u32), &mut buf[..len]).unwrap();
        drain(members, now, to);
    }
    while members[member].poll_event().is_some() {}
}
