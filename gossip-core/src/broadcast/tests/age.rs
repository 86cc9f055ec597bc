//! Messages from before the start of a node, and false ages: no signature covers an age.

use super::message::Have;
use super::*;

/// An age that no message from after the start can have.
const OLD: u32 = 10_000;

/// Returns the members that the node asks for messages.
fn asked(bench: &mut Bench) -> Vec<NodeId> {
    let asked = |(to, draft)| matches!(draft, Draft::Ask { .. }).then_some(to);
    bench.sent().into_iter().filter_map(asked).collect()
}

#[test]
fn messages_from_before_the_start_are_not_reported() {
    for sender in [Some(id(1)), Some(id(2)), None] {
        let mut bench = Bench::new(3);
        let new = bench.copy(3);
        assert_eq!(bench.reports([new]), []);
        let old = Copy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.take_of(sender, old), Taken::Here);
        assert_eq!(bench.take_reports(), [told(3)]);
        bench.pass(Duration::from_secs(60));
        assert_eq!(bench.take_reports(), []);
    }
}

#[test]
fn old_message_frees_an_earlier_one_that_seemed_young() {
    let mut bench = Bench::new(3);
    let copies = [bench.copy(2), Copy { age: 5_000, ..bench.copy(3) }, bench.copy(4)];
    assert_eq!(bench.reports(copies), [told(2), told(4)]);
}

#[test]
fn age_counts_for_a_window_only() {
    let mut bench = Bench::new(3);
    bench.pass(bench.world.config.broadcast.window);
    let copy = Copy { age: u32::MAX, ..bench.copy(1) };
    assert_eq!(bench.take_from(2, copy), Taken::Here);
    assert_eq!(bench.take_reports(), [told(1)]);
}

#[test]
fn name_with_a_false_age_hides_no_message() {
    let mut bench = Bench::new(3);
    let mut hear = |age| {
        let have = Have { origin: bench.name(1), high: 1, count: 1, age };
        bench.broadcast.on_have(&mut bench.world.cx(), have, (id(2), true));
        bench.pass(Duration::from_secs(1));
        asked(&mut bench)
    };
    assert_eq!(hear(OLD), []);
    assert_eq!(hear(0)[0], id(2));
}

#[cfg(feature = "signed")]
mod signed {
    use alloc::vec;

    use super::*;
    use crate::Identity;
    use crate::proof::Proofs;

    /// Returns a bench that has the third message of member 1, and the word of member 2 that the second is old. The
    /// node asks the origin at once.
    fn disputed(config: Config) -> Bench {
        let mut bench = Bench::with(config, 3);
        let proofs = Proofs::new(Identity::new([0; 32]), Key::new(1, 2), Key::new(3, 4));
        bench.world.table.proofs = Some(proofs);
        let new = bench.copy(3);
        assert_eq!(bench.reports([new]), []);
        bench.pass(Duration::from_secs(1));
        bench.sent();
        for sender in [Some(id(2)), Some(id(2)), None] {
            let old = Copy { age: OLD, ..bench.copy(2) };
            assert_eq!(bench.take_of(sender, old), Taken::Refused);
        }
        assert_eq!(asked(&mut bench), [id(1)], "one question");
        bench
    }

    #[test]
    fn origin_has_time_to_confirm_an_age() {
        let mut bench = disputed(Config::wan());
        bench.pass(Duration::from_secs(5));
        let old = Copy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.reports([old]), [told(3)]);
    }

    #[test]
    fn two_members_confirm_an_age() {
        let mut bench = disputed(Config::lan());
        let old = Copy { age: OLD, ..bench.copy(2) };
        assert_eq!(bench.take_from(3, old), Taken::Here);
        assert_eq!(bench.take_reports(), [told(3)]);
    }

    #[test]
    fn name_brings_no_doubted_copy_again() {
        let mut bench = disputed(Config::lan());
        bench.pass(Duration::from_millis(200));
        bench.sent();
        for (member, questions) in [(2, vec![]), (3, vec![id(3)])] {
            let have = Have { origin: bench.name(1), high: 3, count: 3, age: 1_000 };
            bench.broadcast.on_have(&mut bench.world.cx(), have, (id(member), true));
            assert_eq!(asked(&mut bench), questions);
        }
    }

    #[test]
    fn message_with_a_false_age_is_reported() {
        let mut bench = disputed(Config::lan());
        let copies = [1, 2].map(|sequence| bench.copy(sequence));
        assert_eq!(bench.reports(copies), [told(1), told(2), told(3)]);
    }

    #[test]
    fn unconfirmed_age_leaves_a_gap() {
        let mut bench = disputed(Config::lan());
        bench.pass(bench.world.config.broadcast.hold);
        assert_eq!(bench.take_reports(), [Gap(1, 2), told(3)]);
    }
}
