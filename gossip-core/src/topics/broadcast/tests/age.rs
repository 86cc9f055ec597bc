//! Messages from before the start of a node, and false ages: no signature covers an age.

use super::*;

/// An age that no message from after the start can have.
const OLD: u32 = 10_000;

/// Returns the members that the node asks for messages.
fn asked(bench: &mut Bench) -> Vec<NodeId> {
    bench.requests().into_iter().map(|(to, _)| to).collect()
}

#[test]
fn messages_from_before_the_start_are_not_reported() {
    for sender in [Some(id(1)), Some(id(2)), None] {
        let mut bench = Bench::new(3);
        let new = bench.copy(3);
        assert_eq!(bench.reports([new]), []);
        let old = MessageCopy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.receive_from_sender(sender, old), Outcome::Accepted);
        assert_eq!(bench.take_reports(), [delivered(3)]);
        bench.advance(Duration::from_secs(60));
        assert_eq!(bench.take_reports(), []);
    }
}

#[test]
fn nothing_is_skipped_above_a_deliverable_message() {
    let mut bench = Bench::new(3);
    let copies = [bench.copy(2), MessageCopy { age: 5_000, ..bench.copy(3) }, bench.copy(5)];
    assert_eq!(bench.reports(copies), []);
    bench.receive_head(2, (5, 0), (4, 5_000));
    assert_eq!(bench.take_reports(), [delivered(2), delivered(3)]);
    assert_eq!(
        bench.reports([MessageCopy { age: 5_000, ..bench.copy(4) }]),
        [delivered(4), delivered(5)]
    );
}

#[test]
fn sleep_counts_as_uptime() {
    let mut bench = Bench::new(3);
    bench.broadcast.journal.on_sleep(20_000);
    assert_eq!(bench.reports([MessageCopy { age: OLD, ..bench.copy(1) }]), [delivered(1)]);
}

#[test]
fn age_of_a_copy_is_capped_at_the_window() {
    let mut bench = Bench::new(3);
    bench.advance(bench.world.config.broadcast.window);
    let copy = MessageCopy { age: u32::MAX, ..bench.copy(1) };
    assert_eq!(bench.receive_from(2, copy), Outcome::Accepted);
    assert_eq!(bench.take_reports(), [delivered(1)]);
}

#[test]
fn have_with_a_false_age_hides_no_message() {
    let mut bench = Bench::new(3);
    bench.receive_have(2, Have { origin: bench.name(1), high: 1, count: 1, age: OLD });
    bench.advance(Duration::from_millis(1));
    assert_eq!(asked(&mut bench), [id(2)]);
    assert_eq!(bench.reports([bench.copy(1)]), [delivered(1)]);
}

#[cfg(feature = "signed")]
mod signed {
    use alloc::vec;

    use super::*;
    use crate::Identity;
    use crate::signed::Proofs;

    fn signed(config: Config) -> Bench {
        let mut bench = Bench::with(config, 3);
        let proofs = Proofs::new(Identity::new([0; 32]), HashKey::new(1, 2), HashKey::new(3, 4));
        bench.world.table.proofs = Some(proofs.into());
        bench
    }

    /// Returns a bench that has the third message of member 1, and the report of member 2 that the second is old. The
    /// node asks the origin immediately.
    fn disputed(config: Config) -> Bench {
        let mut bench = signed(config);
        let new = bench.copy(3);
        assert_eq!(bench.reports([new]), []);
        for sender in [Some(id(2)), Some(id(2)), None] {
            let old = MessageCopy { age: OLD, ..bench.copy(2) };
            assert_eq!(bench.receive_from_sender(sender, old), Outcome::Refused);
        }
        bench.advance(Duration::ZERO);
        assert_eq!(asked(&mut bench), [id(1)], "one request");
        bench
    }

    #[test]
    fn origin_has_time_to_confirm_an_age() {
        let mut bench = disputed(Config::wan());
        bench.advance(Duration::from_secs(5));
        let old = MessageCopy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.reports([old]), [delivered(3)]);
    }

    #[test]
    fn two_members_confirm_an_age() {
        let mut bench = disputed(Config::lan());
        let old = MessageCopy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.receive_from(3, old), Outcome::Accepted);
        assert_eq!(bench.take_reports(), [delivered(3)]);
    }

    #[test]
    fn have_does_not_refetch_a_copy_of_unconfirmed_age() {
        let mut bench = disputed(Config::lan());
        bench.world.wait(200);
        for (member, expected) in [(2, vec![]), (3, vec![id(3)])] {
            let have = Have { origin: bench.name(1), high: 3, count: 3, age: 1_000 };
            bench.receive_have(member, have);
            assert_eq!(asked(&mut bench), expected);
        }
    }

    #[test]
    fn head_from_a_single_member_does_not_close_a_hole() {
        for age in [OLD, 31_000] {
            let mut bench = disputed(Config::lan());
            bench.receive_head(2, (3, 0), (2, age.into()));
            assert_eq!(bench.take_reports(), []);
            bench.receive_head(3, (3, 0), (2, age.into()));
            assert_eq!(bench.take_reports(), [delivered(3)]);
        }
    }

    #[test]
    fn false_age_from_one_member_does_not_suppress_a_gap() {
        for ages in [[31_000, 600_000], [600_000, 31_000]] {
            let mut bench = signed(Config::lan());
            bench.advance(Duration::from_secs(100));
            bench.receive_head(2, (5, ages[0]), (0, 0));
            bench.receive_head(3, (5, ages[1]), (0, 0));
            assert_eq!(bench.take_reports(), [Gap(1, 5)]);
        }
    }

    #[test]
    fn message_with_a_false_age_is_reported() {
        let mut bench = disputed(Config::lan());
        let copies = [1, 2].map(|sequence| bench.copy(sequence));
        assert_eq!(bench.reports(copies), [delivered(1), delivered(2), delivered(3)]);
    }

    #[test]
    fn unconfirmed_age_leaves_a_gap() {
        let mut bench = disputed(Config::lan());
        bench.advance(bench.world.config.broadcast.hold);
        assert_eq!(bench.take_reports(), [Gap(1, 2), delivered(3)]);
    }
}
