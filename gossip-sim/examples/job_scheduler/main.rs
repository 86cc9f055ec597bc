//! Finds a planted bug in a small job scheduler, using proptest to generate and shrink faults.
//!
//! ```sh
//! cargo run -p gossip-sim --example job_scheduler
//! ```

mod hunt;
mod machine;

use hunt::{CASES, hunt};
use machine::Follow;

fn main() {
    // Without this, every failing case would print its report during shrinking.
    std::panic::set_hook(Box::new(|_| {}));
    for follow in [Follow::Events, Follow::Table] {
        println!("Scheduler with Follow::{follow:?}:");
        let Some(found) = hunt(follow) else {
            println!("  passed all {CASES} fault sequences\n");
            continue;
        };
        println!("  failed on sequence {} of {CASES}, which shrinks to:", found.cases);
        for (after, fault) in &found.faults {
            println!("    after {after:?}: {fault:?}");
        }
        println!("\n{}", found.report);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proptest_finds_the_bug_and_shrinks_it() {
        let found = hunt(Follow::Events).expect("the bug");
        assert!(found.cases <= CASES && found.faults.len() <= 5, "{found:?}");
        assert_eq!(hunt(Follow::Events), Some(found), "the search is deterministic");
    }

    #[test]
    fn the_repaired_scheduler_passes() {
        assert_eq!(hunt(Follow::Table), None);
    }
}
