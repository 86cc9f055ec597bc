//! Clusters on shared links return to their idle state.

use gossip_lab::scenario::recovery::{Load, Recovery, summarize};

#[test]
fn clusters_recover_from_each_kind_of_incident() {
    // Each of these incidents fills its link.
    for seed in [1, 11, 19, 23, 28, 30, 31, 85, 180] {
        let runs = Recovery { runs: 1, load: None }.run(seed, 1, || ());
        let (outcome, failure) = summarize(&runs).unwrap();
        assert_eq!(failure, None, "{}", runs[0]);
        let peak = outcome.curves[0].points.iter().map(|(_, load)| *load).fold(0.0, f64::max);
        assert!(peak > 90.0, "the link was never full: {}", runs[0]);
    }
}

#[test]
fn keys_reach_every_member() {
    // A mass crash, a competing flow and a joining site.
    for seed in [6, 16, 15] {
        let runs = Recovery { runs: 1, load: Some(Load::Keys) }.run(seed, 1, || ());
        assert_eq!(summarize(&runs).unwrap().1, None, "{}", runs[0]);
    }
}

#[test]
fn topics_recover_on_congested_links() {
    // A site that joins over a slow link, and fragments on a bus with a short queue.
    for (seed, load) in [(1, Load::Topics), (2, Load::All)] {
        let runs = Recovery { runs: 1, load: Some(load) }.run(seed, 1, || ());
        assert_eq!(summarize(&runs).unwrap().1, None, "{}", runs[0]);
    }
}
