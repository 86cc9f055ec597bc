//! Swarms whose applications validate messages.

use std::sync::mpsc::{Receiver, channel};

use gossip_core::swarm::{Config, ContactEvent, Event, Parting, Verdict};
use gossip_core::{Order, Swarm};
use gossip_sim::swarm::SwarmSim;
use gossip_sim::{Access, Link};

use super::{SECOND, events_of, outcome, payload, swarm};

fn validating() -> Config {
    Config::default().with(|config| config.judge = true)
}

#[test]
fn rejected_messages_stop_at_the_first_hop_and_their_sender_is_banned() {
    let mut sim = swarm(20, validating());
    sim.judge_with(|_, message| {
        assert!(message.payload != b"spam" || message.hops == 1);
        if message.payload == b"spam" { Verdict::Reject } else { Verdict::Accept }
    });
    let neighbor = sim.command(9, |swarm, _| *swarm.contacts().next().unwrap().address());
    let events = events_of(&mut sim, neighbor as usize);
    (0..3).for_each(|_| _ = sim.publish(9, b"spam").unwrap());
    sim.run_for(25 * SECOND);
    let banned = Event::Contact(ContactEvent::Down { address: 9, why: Parting::Banned });
    let back = Event::Contact(ContactEvent::Up { address: 9 });
    assert!(events.try_iter().any(|event| event == banned));
    sim.publish(4, &payload(20_000)).unwrap();
    assert!(outcome(&mut sim, 570 * SECOND).0 >= 18);
    assert!(events.try_iter().all(|event| event != back));
    assert!(sim.run_until(60 * SECOND, |sim| sim.blind_spots() == 0).is_some());
}

#[test]
fn ignored_message_does_not_hide_the_one_before() {
    let mut sim = swarm(3, validating());
    sim.judge_with(
        |_, message| if message.sequence == 1 { Verdict::Accept } else { Verdict::Ignore },
    );
    sim.split(|member| member == 2);
    (0..2).for_each(|_| _ = sim.publish(0, b"hello").unwrap());
    sim.run_for(SECOND);
    sim.crash(0);
    sim.heal();
    assert_eq!(outcome(&mut sim, 2 * SECOND).0, 2);
}

/// Returns a swarm that ignores each `nth` message, one member that is not a peer of member 0, and its events.
fn ignoring_every(nth: u64) -> (SwarmSim, usize, Receiver<Event<u32>>) {
    let mut sim = swarm(40, validating());
    sim.judge_with(move |_, message| match message.sequence % nth {
        0 => Verdict::Ignore,
        _ => Verdict::Accept,
    });
    let knows_origin = |swarm: &Swarm<u32>| swarm.contacts().any(|other| *other.address() == 0);
    let (far, _) = sim.members().skip(1).find(|(_, swarm)| !knows_origin(swarm)).unwrap();
    let events = events_of(&mut sim, far);
    (sim, far, events)
}

/// Lets member 0 publish some messages without order, in ten steps each second.
fn stream(sim: &mut SwarmSim, messages: usize, per_step: usize) {
    for _ in 0..messages / per_step {
        sim.command(0, |swarm, now| {
            (0..per_step).for_each(|_| _ = swarm.publish(now, b"news", Order::None).unwrap());
        });
        sim.run_for(SECOND / 10);
    }
}

fn messages(events: &Receiver<Event<u32>>) -> usize {
    events.try_iter().filter(|event| matches!(event, Event::Message(_))).count()
}

#[test]
fn ignored_messages_do_not_block_accepted_ones() {
    let (mut sim, _, events) = ignoring_every(2);
    stream(&mut sim, 2_400, 50);
    assert_eq!(messages(&events), 1_200);
}

#[test]
fn lost_messages_are_found_among_the_holes_of_ignored_ones() {
    let (mut sim, far, events) = ignoring_every(4);
    stream(&mut sim, 600, 20);
    sim.split(move |member| member == far);
    stream(&mut sim, 400, 20);
    sim.heal();
    stream(&mut sim, 200, 5);
    assert_eq!(messages(&events), 900);
}

#[test]
fn saturating_publisher_of_small_messages_loses_nothing() {
    let mut sim = swarm(8, validating());
    sim.judge_with(|_, _| Verdict::Accept);
    let access = Access::default().uplink(Link::mbit(1.0).queue(SECOND / 10));
    (0..8).for_each(|member| sim.set_access(member, access));
    let mut published = 0;
    for _ in 0..3_000 {
        while sim.publish(0, &payload(50)).is_ok() {
            published += 1;
        }
        sim.run_for(SECOND / 200);
    }
    assert_eq!(outcome(&mut sim, 10 * SECOND), (7 * published, 0, 0));
    assert!(published > 10_000, "{published}");
}

/// A relay validates only whole payloads, so it must remember the route of each among many small messages.
#[test]
fn large_payload_gets_through_a_flood_of_small_messages() {
    let mut sim = swarm(8, validating());
    sim.judge_with(|_, _| Verdict::Accept);
    let access = Access::default().uplink(Link::mbit(2.0).queue(SECOND / 10));
    (0..8).for_each(|member| sim.set_access(member, access));
    let flood = |sim: &mut SwarmSim, seconds: u32| {
        for _ in 0..500 * seconds {
            while sim.publish(0, &[7; 200]).is_ok() {}
            sim.run_for(SECOND / 500);
        }
    };
    let (sender, receivers) = channel();
    sim.on_event(move |member, event| {
        if member != 1 && matches!(event, Event::Message(it) if it.payload.len() == 100_000) {
            sender.send(member).unwrap();
        }
    });
    flood(&mut sim, 1);
    sim.publish(1, &payload(100_000)).unwrap();
    flood(&mut sim, 8);
    assert_eq!(receivers.try_iter().count(), 7);
}
