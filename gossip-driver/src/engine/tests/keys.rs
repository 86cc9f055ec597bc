//! Writes that a key limit refuses.

use super::*;
use crate::testing::logged::capture_warnings;

#[test]
fn each_limit_is_logged_once_until_refusals_pause() {
    let config = Config::lan().with(|config| {
        config.keys.max_per_member = 2;
        config.keys.max = 4;
    });
    let nodes = cluster(1, &config);
    let lines_of = |scope| {
        let set = |key: &&str| gossip(&nodes, 0).keys().set(scope, key, "").is_ok();
        let (written, lines) =
            capture_warnings(|| ["a", "b", "c", "a", "d"].into_iter().filter(set).count());
        assert_eq!(written, 3);
        lines.len()
    };
    assert_eq!([Scope::Own, Scope::Shared].map(lines_of), [1, 1]);
    for (pause, lines) in [(50, 0), (50, 0), (60, 1)] {
        run(&nodes, Duration::from_secs(pause));
        assert_eq!(lines_of(Scope::Own), lines);
    }
}
