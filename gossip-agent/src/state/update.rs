//! The text of an event that says how a live member has changed.

use std::collections::BTreeMap;

use gossip_tokio::{Member, Status, Tags};

use super::name_of;
use crate::util::prose::list;

/// Returns a line such as `web-1 set tag api="8080" and removed tag zone`.
pub(crate) fn describe(before: &Member, now: &Member, has_restarted: bool) -> String {
    let mut changes = Vec::new();
    if has_restarted || before.epoch() != now.epoch() {
        changes.push("restarted".into());
    }
    if before.address() != now.address() {
        changes.push(format!("moved to {}", now.address()));
    }
    let tags = tag_changes(&before.tags().collect(), &now.tags().collect());
    if tags.is_empty() && before.meta() != now.meta() {
        changes.push("changed its metadata".into());
    }
    changes.extend(tags);
    if now.status() == Status::Leaving && before.status() != Status::Leaving {
        changes.push("started leaving".into());
    }
    let changes = if changes.is_empty() { "kept its tags".into() } else { list(&changes) };
    format!("{} {changes}", name_of(now))
}

/// Returns the same line for a change of tags alone.
pub(crate) fn describe_tags(name: &str, before: &Tags, now: &Tags) -> String {
    format!("{name} {}", list(&tag_changes(before, now)))
}

fn tag_changes(before: &Tags, now: &Tags) -> Vec<String> {
    let mut old: BTreeMap<_, _> = before.iter().collect();
    let mut changes = Vec::new();
    for (key, value) in now.iter() {
        let name = key.escape_debug();
        match old.remove(key) {
            None => changes.push(format!("set tag {name}={value:?}")),
            Some(old) if old == value => {}
            Some(old) => changes.push(format!("changed tag {name} from {old:?} to {value:?}")),
        }
    }
    changes.extend(old.keys().map(|key| format!("removed tag {}", key.escape_debug())));
    changes
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};

    use super::*;

    fn member(port: u16, meta: &[u8]) -> Member {
        let id = NodeId::from_u128(1 << 96);
        let local = Local::new(id, Epoch::default(), ([10, 0, 0, 1], port).into()).meta(meta);
        Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap().local().clone()
    }

    #[test]
    fn changes_other_than_tags_are_named() {
        let before = member(1, b"a");
        let expected = "00000001 restarted, moved to 10.0.0.1:2 and changed its metadata";
        assert_eq!(describe(&before, &member(2, b"b"), true), expected);
        assert_eq!(describe(&before, &before, false), "00000001 kept its tags");
    }
}
