//! Starting and stopping members.

use std::net::UdpSocket;

use gossip_driver::Error;
use gossip_driver::swarm::{Builder, Config, ContactEvent, Event, Parting, PublishError, Update};

use super::{Start, first, joined, member, text};
use crate::adapter::{name_of, own_address};
use crate::wait::{TIMEOUT, done};

/// The address to bind and the seeds may be names, and a wrong one is an error.
pub fn names_work_like_addresses(start: Start) {
    let name = name_of(own_address());
    let seed = Builder::new(&name, start).name("chat").start().unwrap();
    let other = member(start).seeds([&name]).start().unwrap();
    done(other.publish("found")).unwrap();
    assert_eq!(text(&mut seed.events()), "found");
    assert_eq!(*other.contacts()[0].address(), seed.local_addr());
    assert!(matches!(Builder::new(&name, start).start(), Err(Error::Bind { .. })));
    assert!(matches!(member(start).seeds(["127.0.0.1:0"]).start(), Err(Error::NoPort { .. })));
    let ipv4_only = member(start).seeds(["[::1]:1"]).start().unwrap();
    let warning = ipv4_only.events().iter().find(|update| matches!(update, Update::Warning(_)));
    assert!(format!("{warning:?}").contains("no IPv4 address"), "{warning:?}");
}

/// A member that leaves delivers its last message, and notifies its peers.
pub fn leaver_flushes_its_messages(start: Start) {
    let seed = member(start).start().unwrap();
    let config = Config::default().with(|config| config.leave_timeout = TIMEOUT);
    let leaver = joined(member(start).config(config), &seed);
    done(leaver.publish("bye")).unwrap();
    assert!(done(leaver.leave()));
    assert!(leaver.events().iter().any(|update| update == Update::Event(Event::Left)));
    assert_eq!(leaver.try_publish("late"), Err(PublishError::Stopped));
    let mut events = seed.events();
    assert_eq!(text(&mut events), "bye");
    let why = first(&mut events, |update| match update {
        Update::Event(Event::Contact(ContactEvent::Down { why, .. })) => Some(why),
        _ => None,
    });
    assert_eq!(why, Parting::Left);
}

/// Dropping the last handle ends all waiting, and frees the port.
pub fn last_handle_dropped_stops_member(start: Start) {
    let address = own_address();
    let swarm = Builder::new(address, start).start().unwrap();
    drop(swarm.clone());
    assert_eq!(swarm.try_publish("alone"), Err(PublishError::NoContact));
    let waiting = swarm.publish("alone");
    let never = swarm.until(|_| false);
    let stopped = swarm.stopped();
    let mut events = swarm.events();
    drop(swarm);
    done(stopped);
    UdpSocket::bind(address).expect("the port is free");
    assert_eq!(
        (done(waiting), done(never), events.wait()),
        (Err(PublishError::Stopped), false, None)
    );
}

/// Swarms on one socket keep their messages apart, and end one by one.
pub fn siblings_share_socket(start: Start) {
    let chat = Builder::new(own_address(), start).name("chat").start().unwrap();
    let files = chat.sibling("files").start().unwrap();
    assert!(matches!(files.sibling("chat").start(), Err(Error::NameTaken { .. })));
    let other_chat = joined(member(start), &chat);
    let other_files = joined(other_chat.sibling("files"), &files);
    done(other_chat.publish("word")).unwrap();
    done(other_files.publish("file")).unwrap();
    let mut events = files.events();
    assert_eq!([text(&mut chat.events()), text(&mut events)], ["word", "file"]);

    done(chat.shutdown());
    done(other_files.publish("more")).unwrap();
    assert_eq!(text(&mut events), "more");
    drop(files.sibling("chat").start().expect("the name is free"));
    done(files.sibling("chat").start().expect("at once").shutdown());
    done(files.leave());
    UdpSocket::bind(files.local_addr()).expect("the port is free");
    assert!(matches!(files.sibling("late").start(), Err(Error::SocketClosed)));
}
