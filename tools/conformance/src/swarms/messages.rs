//! Publishing, reading and validating messages.

use gossip_driver::swarm::{Config, Event, PublishError, Update, Verdict};
use tracing::Level;

use super::{Start, first, joined, member, text};
use crate::Log;
use crate::wait::done;

/// Messages wait for the first peer in the order of the calls, unless they are withdrawn.
pub fn publisher_waits_for_peer(start: Start) {
    let [alone, seed] = [(); 2].map(|()| member(start).start().unwrap());
    let [one, withdrawn, two] = ["one", "withdrawn", "two"].map(|text| alone.publish(text));
    drop(withdrawn);
    assert_eq!(alone.try_publish("hasty"), Err(PublishError::NoContact));
    alone.set_seeds([seed.local_addr()]).unwrap();
    assert_eq!(done(two).unwrap(), done(one).unwrap() + 1);
    for mut events in [alone.events(), seed.events()] {
        assert_eq!([text(&mut events), text(&mut events)], ["one", "two"]);
    }
    assert!(matches!(done(alone.publish(vec![0; 2 << 20])), Err(PublishError::TooLarge { .. })));
}

/// A publisher under backpressure waits, and loses nothing.
pub fn publisher_waits_for_room(start: Start) {
    let seed = member(start).start().unwrap();
    let publisher = joined(member(start), &seed);
    let payload = |number: usize| format!("{number:20000}");
    let count = (0..).take_while(|&number| publisher.try_publish(payload(number)).is_ok()).count();
    done(publisher.publish(payload(count))).unwrap();
    let mut events = seed.events();
    assert!((0..=count).all(|number| text(&mut events) == payload(number)));
}

/// A slow reader learns how much it has lost, and delays no other reader.
pub fn slow_reader_learns_its_lag(start: Start) {
    let seed = member(start).start().unwrap();
    let swarm = joined(member(start).backlog(2), &seed);
    drop(swarm.events());
    let mut slow = swarm.events();
    let mut quick = swarm.events();
    let log = Log::of(swarm.id());
    for payload in ["a", "b", "c", "d", "e"] {
        done(swarm.publish(payload)).unwrap();
        assert_eq!(text(&mut quick), payload);
    }
    assert_eq!([text(&mut slow), text(&mut slow)], ["a", "b"]);
    assert_eq!(slow.try_next(), Some(Update::Lagged { lost: 3 }));
    log.has_once(Level::WARN, "dropped events");
}

/// A member that validates messages reports only the accepted ones.
pub fn validation_decides(start: Start) {
    let config = Config::default().with(|config| config.judge = true);
    let validator = member(start).config(config).start().unwrap();
    let publisher = joined(member(start), &validator);
    let mut events = validator.events();
    for (payload, verdict) in [("spam", Verdict::Ignore), ("news", Verdict::Accept)] {
        done(publisher.publish(payload)).unwrap();
        let ticket = first(&mut events, |update| match update {
            Update::Event(Event::Pending { ticket, .. }) => Some(ticket),
            Update::Event(Event::Message(message)) => panic!("not accepted: {message:?}"),
            _ => None,
        });
        assert!(validator.judge(ticket, verdict));
    }
    assert_eq!(text(&mut events), "news");
}
