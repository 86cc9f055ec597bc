//! After an outage of the link between two sites, topic repair ends, and the link returns to its usual load.

mod sites;

use sites::{Kind, Members, Setup, Sites};

const TAGGED: Setup = Setup {
    kind: Kind::Tagged,
    seed: 1,
    per_site: 8,
    rate: 20,
    len: 1_000,
    load: 0.25,
    queue_ms: 100,
};

#[track_caller]
fn assert_is_back_to_normal(sites: &mut Sites, setup: Setup) {
    let lost = sites.lost;
    let load = sites.publish(5);
    assert!(load < setup.load * 1.3, "{setup:?}: load {load}");
    assert!(sites.backlog() < 0.5, "{setup:?}: {} s behind", sites.backlog());
    assert_eq!(sites.lost, lost, "{setup:?}");
}

#[test]
fn repair_enters_a_zone_about_once() {
    let mut sites = Sites::new(Setup { per_site: 14, ..TAGGED });
    sites.outage(5);
    let copies = (sites.publish(15) / TAGGED.load - 1.0) * 15.0 / 5.0;
    assert!(copies < 2.0, "{copies} copies, including membership traffic");
    assert_is_back_to_normal(&mut sites, TAGGED);
    assert_eq!((sites.lost, sites.refused), (0, 0));
}

#[test]
fn backlog_shrinks_on_a_half_loaded_link() {
    for kind in [Kind::Tagged, Kind::Untagged, Kind::Swarm] {
        for queue_ms in [50, 1_000] {
            let setup = Setup { kind, queue_ms, load: 0.5, ..TAGGED };
            let mut sites = Sites::new(setup);
            sites.outage(5);
            sites.publish(25);
            assert_is_back_to_normal(&mut sites, setup);
            assert_eq!(sites.lost, 0, "{setup:?}");
        }
    }
}

#[test]
fn messages_that_expire_before_their_repair_become_gaps() {
    for kind in [Kind::Tagged, Kind::Untagged, Kind::Swarm] {
        let setup = Setup { kind, rate: 2, len: 6_000, ..TAGGED };
        let mut sites = Sites::new(setup);
        sites.outage(40);
        sites.publish(60);
        assert!(sites.lost > 0);
        assert_is_back_to_normal(&mut sites, setup);
    }
}

#[test]
fn any_one_member_with_a_link_imports_for_its_zone() {
    let setup = Setup { per_site: 5, rate: 4, load: 0.02, ..TAGGED };
    for connected in 5..10 {
        let mut sites = Sites::new(setup);
        sites.outage(1);
        let Members::Nodes(sim) = &mut sites.members else { unreachable!() };
        sim.cut(move |from, to| from / 5 != to / 5 && from.max(to) != connected);
        sites.publish(40);
        assert_eq!(sites.lost, 0, "through {connected}");
        assert!(sites.backlog() < 15.0, "through {connected}: {}", sites.backlog());
    }
}
