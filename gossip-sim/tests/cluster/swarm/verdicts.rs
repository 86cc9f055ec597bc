//! Swarms whose applications judge the messages.

use gossip_core::swarm::{Config, ContactEvent, Event, Parting, Verdict};

use super::{SECOND, events_of, outcome, payload, swarm};

fn judged() -> Config {
    Config::default().with(|config| config.judge = true)
}

#[test]
fn rejected_messages_end_at_the_first_hop_and_their_sender_is_banned() {
    let mut sim = swarm(20, judged());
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
    let mut sim = swarm(3, judged());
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
