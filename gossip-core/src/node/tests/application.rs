//! The view and the commands of the application.

use alloc::string::ToString;
use alloc::sync::Arc;

use super::*;
use crate::member::{Claim, Meta, Phase};
use crate::membership::effect::Effect;
use crate::{
    CommandError, Config, Delivery, Epoch, Event, Incarnation, Member, MemberEvent, Order, Scope,
    Topic, TopicEvent,
};

/// Lets a node receive a claim of a member from this member.
fn hear(node: &mut Node<u32>, index: u32, claim: &Claim<u32, Meta>) {
    let none = Option::<&Accusation>::None;
    let record = (255u8, 0u32, id(index), claim, none);
    let mut datagram = forge(node, index, |writer| {
        writer.put(RECORD, &record);
    });
    node.handle_datagram(node.membership.state.now, &index, &mut datagram).unwrap();
}

#[test]
fn live_members_excludes_departed_members() {
    let mut node = taught(2, Config::lan());
    let left = node.membership.state.now;
    hear(&mut node, 1, &Claim { phase: Phase::Left, ..claim(1, 1) });
    let ids = |members: Vec<&Member<u32>>| {
        let mut ids: Vec<_> = members.iter().map(|member| member.id()).collect();
        ids.sort();
        ids
    };
    assert_eq!(ids(node.members().collect()), [id(0), id(1), id(2)]);
    assert_eq!(ids(node.live_members().collect()), [id(0), id(2)]);
    assert_eq!(node.live_peer_count(), 1);
    assert_eq!([1, 2].map(|index| node.absence(&id(index))), [Some(Duration::ZERO), None]);
    node.leave(at(3));
    assert!(node.live_members().any(|member| member.status() == Status::Leaving));
    drain(&mut node, at(3));
    while let Some(due) = node.poll_timeout() {
        node.handle_timeout(due);
        drain(&mut node, due);
    }
    assert!(!ids(node.live_members().collect()).contains(&id(0)));
    let since = node.membership.state.now.saturating_duration_since(left);
    assert!(since > Duration::from_millis(1), "{since:?}");
    assert_eq!(node.absence(&id(1)), Some(since));
}

#[test]
fn messages_share_their_payloads_and_keep_their_place_among_events() {
    let mut node = node(0, Config::lan());
    let topic = Topic::new("news");
    node.subscribe(topic);
    let publish = |node: &mut Node<u32>, payload: &[u8]| {
        node.publish(at(1), topic, payload, Order::Fifo).unwrap();
    };
    publish(&mut node, b"first");
    hear(&mut node, 1, &claim(1, 0));
    publish(&mut node, b"second");
    let first = node.poll_message().unwrap();
    assert_eq!((first.origin, first.sequence, &*first.payload), (id(0), 1, &b"first"[..]));
    assert_eq!(Arc::strong_count(&first.payload), 2, "the window has the other one");
    assert_eq!(node.poll_message(), None);
    let rest = events(&mut node);
    let [Event::Member(_), Event::Topic(TopicEvent::Published { payload, .. })] = &rest[..] else {
        panic!("{rest:?}")
    };
    assert_eq!(payload, b"second");
}

#[test]
fn node_sends_nothing_to_itself() {
    let mut node = taught(1, Config::lan());
    for delivery in [Delivery::Datagram, Delivery::Request] {
        let error = node.send(at(2), id(0), b"hello", delivery).unwrap_err();
        assert_eq!(error, CommandError::Ourselves);
        assert_eq!(error.to_string(), "cannot send to the local node");
    }
}

#[test]
fn update_reports_every_changed_property() {
    let mut node = taught(1, Config::lan());
    events(&mut node);
    let mut updates = |known: Claim<u32, Meta>, text: &str| {
        hear(&mut node, 1, &known);
        let told = events(&mut node);
        let [Event::Member(MemberEvent::Updated { member, changes })] = &told[..] else {
            panic!("{told:?}")
        };
        assert_eq!((&member.claim, changes.to_string()), (&known, text.into()));
    };
    let known = Claim { meta: b"new".as_slice().into(), ..claim(1, 1) };
    updates(known.clone(), "changed its metadata");
    let incarnation = Incarnation { nonce: 7, ..claim(1, 2).incarnation };
    let known = Claim { incarnation, address: 9, ..known };
    updates(known.clone(), "restarted, changed its address");
    let incarnation = Incarnation { number: 3, ..incarnation };
    let known = Claim { incarnation, phase: Phase::Leaving, ..known };
    updates(known.clone(), "began to leave");
    let incarnation = Incarnation { epoch: Epoch::new(2).unwrap(), ..incarnation };
    updates(
        Claim { incarnation, meta: Meta::new(), ..claim(1, 1) },
        "restarted, changed its address, changed its metadata",
    );
    let incarnation = Incarnation { number: 4, ..incarnation };
    hear(&mut node, 1, &Claim { incarnation, ..claim(1, 4) });
    assert_eq!(events(&mut node), [], "a refutation alone changes nothing");
}

#[test]
fn tags_change_one_by_one() {
    let local =
        Local::new(id(0), Epoch::new(1).unwrap(), 0u32).tags([("zone", "a"), ("port", "1")]);
    let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    node.set_tag(at(1), "port", "2").unwrap();
    node.remove_tag(at(1), "zone").unwrap();
    node.remove_tag(at(1), "absent").unwrap();
    node.set_tag(at(1), "version", "2.0").unwrap();
    let own = node.local();
    assert!(own.tags().eq([("port", "2"), ("version", "2.0")]));
    assert_eq!((own.tag("port"), own.tag("zone")), (Some("2"), None));

    let limit = node.config().max_meta();
    let room = limit - own.meta().len() - 3;
    let too_large = Err(CommandError::TooLarge { limit });
    assert_eq!(node.set_tag(at(1), "x", &"y".repeat(room + 1)), too_large);
    assert_eq!(node.set_tag(at(1), "x", &"y".repeat(room)), Ok(()));

    node.set_meta(at(1), b"port=2").unwrap();
    assert_eq!(node.set_tag(at(1), "port", "2"), Err(CommandError::NotTags));
    assert_eq!(node.remove_tag(at(1), "port"), Err(CommandError::NotTags));
    node.set_meta(at(1), b"").unwrap();
    assert_eq!(node.set_tag(at(1), "port", "2"), Ok(()));
}

#[test]
fn tag_changes_accumulate_during_a_hold_down() {
    let mut node = taught(5, Config::lan());
    trouble(&mut node, at(1_000));
    for _ in 0..2 {
        let mut datagram = death_of(&node);
        node.handle_datagram(at(1_000), &1, &mut datagram).unwrap();
    }
    node.set_tag(at(1_020), "one", "1").unwrap();
    node.set_tag(at(1_020), "two", "2").unwrap();
    assert_eq!(node.local().tags().count(), 0, "a new claim would end the absence");
    assert_eq!(node.membership.meta(), b"\xfftag\xffone\xff1\xfftwo\xff2");
}

#[test]
fn extending_a_ttl_emits_no_event() {
    let mut node = node(0, Config::lan());
    for (seconds, news) in [(10, 1), (20, 0)] {
        let ttl = Some(Duration::from_secs(seconds));
        node.set_key(at(1), Scope::Shared, b"a", b"1", ttl).unwrap();
        assert_eq!(events(&mut node).len(), news);
    }
}

#[test]
fn leaving_and_departed_members_own_nothing() {
    let mut node = taught(3, Config::lan());
    let owners = |node: &Node<u32>| -> Vec<u32> {
        node.owners("job-7").take(9).iter().map(|member| *member.address()).collect()
    };
    assert_eq!(owners(&node), [1, 0, 2, 3]);
    assert_eq!(node.owner_of(b"job-7").unwrap().id(), id(1));
    assert_eq!(node.owners("job-7").take(2).len(), 2);
    hear(&mut node, 1, &Claim { phase: Phase::Leaving, ..claim(1, 1) });
    assert_eq!(owners(&node), [0, 2, 3]);
    hear(&mut node, 2, &Claim { phase: Phase::Left, ..claim(2, 1) });
    assert_eq!(owners(&node), [0, 3]);
    let suspicion = Accusation::new(claim(3, 0).incarnation, Level::Suspect, ShortId(1));
    node.run(Effect::Accuse { id: id(3), accusation: suspicion.clone() });
    assert_eq!(node.member(&id(3)).unwrap().status(), Status::Suspect);
    assert_eq!(owners(&node), [0, 3], "a suspect keeps its keys");
    node.leave(at(2));
    assert_eq!(owners(&node), [3]);
}

#[test]
fn node_owns_nothing_after_shutdown() {
    for peers in [0, 3] {
        let mut node = taught(peers, Config::lan());
        node.shutdown();
        assert!(node.is_stopped());
        let owners = node.owners("job-7").take(9);
        assert!(owners.len() == peers as usize && !owners.contains(&node.local()));
        assert_eq!(node.owner_of("job-7"), owners.first().copied());
    }
}
