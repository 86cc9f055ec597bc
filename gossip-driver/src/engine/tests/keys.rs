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

#[test]
fn update_repeats_after_a_concurrent_write() {
    let nodes = cluster(1, &Config::lan());
    let keys = gossip(&nodes, 0).keys();
    for scope in [Scope::Own, Scope::Shared] {
        let mut seen = Vec::new();
        let written = keys.update(scope, "a", |old| {
            seen.push(old.map(<[u8]>::to_vec));
            keys.set(scope, "a", "between").unwrap();
            Some([old.unwrap_or_default(), b"!"].concat())
        });
        assert_eq!((written, seen), (Ok(true), vec![None, Some(b"between".into())]));
        assert_eq!(keys.update(scope, "a", |_| None::<&str>), Ok(false));
    }
    assert!(keys.all().iter().map(|it| &it.value).eq([b"between!"; 2]));
}

#[test]
fn frequent_updates_keep_the_expiry() {
    let nodes = cluster(1, &Config::lan());
    let node = gossip(&nodes, 0);
    let expiry = || node.read(|node| node.keys().expires_at(None, b"a"));
    node.keys().set_for(Scope::Shared, "a", "", Duration::from_secs(1)).unwrap();
    let first = expiry();
    for _ in 0..100 {
        node.engine().clock().advance(Duration::from_micros(300));
        assert_eq!(node.keys().update(Scope::Shared, "a", |_| Some("1")), Ok(true));
        assert_eq!(expiry(), first);
    }
}
