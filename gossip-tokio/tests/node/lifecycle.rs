//! Crashes, restarts, tags and ownership.

use gossip_core::config::OnConflict;
use gossip_core::{CommandError, Config, Delivery, Status};
use gossip_driver::{Event, Gossip, Member, MemberEvent, Node};

use crate::net::{Net, base_config, epoch, id};
use crate::wait::{done, event, joins, sees, until};

#[tokio::test(start_paused = true)]
async fn crash_is_detected() {
    let net = Net::new();
    let nodes = net.cluster_with(3, Config::local()).await;
    let mut events = nodes[0].events();
    done(nodes[1].shutdown()).await;

    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Suspected { member }) => (member.id() == id(2)).then_some(()),
        _ => None,
    })
    .await;
    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Failed { member, .. }) => (member.id() == id(2)).then_some(()),
        _ => None,
    })
    .await;
    sees(&nodes[2], id(2), Status::Dead).await;

    assert_eq!(nodes[0].forget(id(1)), Err(CommandError::Live));
    nodes[0].forget(id(2)).unwrap();
    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Forgotten { id: forgotten }) => {
            (forgotten == id(2)).then_some(())
        }
        _ => None,
    })
    .await;
    assert!(nodes[0].member(&id(2)).is_none());
}

#[tokio::test(start_paused = true)]
async fn nodes_agree_on_tags_and_owners() {
    let net = Net::new();
    let nodes = net.cluster(3).await;
    let tagged = net.node(4).tags([("zone", "a"), ("port", "1")]).start().await.unwrap();
    joins(&tagged, &nodes[1]).await;
    tagged.set_tag("port", "2").unwrap();
    tagged.remove_tag("zone").unwrap();
    let id = tagged.id();
    let is_known = move |node: &Node| {
        node.live_peer_count() == 3
            && node.member(&id).is_some_and(|member| member.tags().eq([("port", "2")]))
    };
    for node in &nodes {
        until(node, is_known).await;
        assert_eq!(node.live_members().len(), 4);
        assert_eq!(node.member(&id).unwrap().tag("zone"), None);
    }
    until(&tagged, |node| node.live_peer_count() == 3).await;

    for key in 0..64u8 {
        let owners = tagged.owners([key]).take(3);
        assert_eq!(owners.len(), 3);
        for node in &nodes {
            assert_eq!(node.owner_of([key]).as_ref(), owners.first());
            assert_eq!(node.owners([key]).take(3), owners);
            let with_port = node.owners([key]).among(|member| member.tag("port").is_some());
            assert_eq!(with_port.take(3), [tagged.local()]);
            let apart = node.owners([key]).weighted("none").apart("port").take(2);
            assert!(apart[0] == owners[0] && apart.contains(&tagged.local()));
        }
    }

    tagged.set_meta(b"zone=a").unwrap();
    assert_eq!(tagged.set_tag("zone", "a"), Err(CommandError::NotTags));
    assert_eq!(tagged.remove_tag("zone"), Err(CommandError::NotTags));
    let error = tagged.send(id, b"hello", Delivery::Datagram);
    assert_eq!(error, Err(CommandError::Ourselves));
}

#[tokio::test(start_paused = true)]
async fn stopped_node_owns_nothing() {
    let net = Net::new();
    let owns = |node: &Gossip| {
        let is_own = |owner: &Member| owner.id() == node.id();
        [
            (0..64u8).any(|key| node.owner_of([key]).as_ref().is_some_and(is_own)),
            node.owners("job").take(9).iter().any(is_own),
            node.owners("job").weighted("size").take(9).iter().any(is_own),
            node.read(|node| node.owners("job").take(9).into_iter().any(is_own)),
        ]
    };
    for stop in [Gossip::shutdown, Gossip::leave] {
        let nodes = net.cluster(2).await;
        assert_eq!(owns(&nodes[0]), [true; 4]);
        done(stop(&nodes[0])).await;
        assert_eq!(owns(&nodes[0]), [false; 4]);
    }

    let config = base_config().with(|config| config.on_conflict = OnConflict::Stop);
    let start = |number| net.node(1).epoch(epoch(number)).config(config.clone()).start();
    let older = start(1).await.unwrap();
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    let newer = start(2).await.unwrap();
    drop(newer.join([older.local_addr()]));
    done(newer.stopped()).await;
    assert_eq!((owns(&older), owns(&newer)), ([true; 4], [false; 4]));
}

#[tokio::test(start_paused = true)]
async fn restart_begins_new_generation() {
    let net = Net::new();
    let nodes = net.cluster(3).await;
    done(nodes[1].shutdown()).await;
    let reborn = net.node(2).epoch(epoch(2)).start().await.unwrap();
    joins(&reborn, &nodes[0]).await;

    let address = reborn.local_addr();
    for node in [&nodes[0], &nodes[2], &reborn] {
        until(node, move |node| {
            node.members().count() == 3
                && node.members().all(|member| member.status() == Status::Up)
                && node.member(&id(2)).is_some_and(|member| {
                    member.epoch() == epoch(2) && *member.address() == address
                })
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn name_is_stored_with_the_other_tags() {
    let net = Net::new();
    let node = net.node(1).name("web-1").tags([("zone", "a")]).start().await.unwrap().local();
    assert_eq!((node.name(), node.tag("zone")), (Some("web-1"), Some("a")));
    let started = net.node(1).name("web-1").meta("other bytes").start().await;
    assert!(matches!(started, Err(gossip_driver::Error::NameWithMeta)));
}
