//! Translates the node's events into API events.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_tokio::events::{KeyEvent, LocalEvent};
use gossip_tokio::{DetectorEvent, Event, Member, MemberEvent, NodeId, Status, Update};

use super::events::event;
use super::{Agent, update};
use crate::api_types;

/// Number of events that the watcher may lag behind, besides one for each key.
const OTHER_EVENTS: usize = 16_384;

/// Publishes the node's events until it stops, starting with a snapshot of the members.
pub(crate) async fn watch(agent: Arc<Agent>) {
    // A join or an import reports every key at once, which must not count as dropped data.
    let max_keys = agent.gossip.read(|node| node.config().keys.max) as usize;
    let mut events = agent.gossip.events_with_capacity(max_keys + OTHER_EVENTS);
    while let Some(update) = events.next().await {
        // The node may have learned a key. After lost events, there is only a snapshot.
        if matches!(update, Update::Snapshot(_) | Update::Event(Event::Seal(_))) {
            drop(agent.save_keyring());
        }
        match update {
            Update::Snapshot(members) => reconcile(&agent, &members),
            update => agent.events.publish(describe(&agent, &update)),
        }
    }
    let own = agent.gossip.local();
    if own.status() == Status::Left {
        agent.events.publish(agent.member_event("member-left", &own));
    }
    agent.events.end();
}

/// Publishes the differences between a snapshot and the cache, which is empty at startup and stale after lost events.
fn reconcile(agent: &Agent, members: &[Member]) {
    let present: HashSet<NodeId> = members.iter().map(Member::id).collect();
    let gone: Vec<_> = agent.cache().ids().filter(|id| !present.contains(id)).copied().collect();
    for id in gone {
        let forgotten = Update::Event(Event::Member(MemberEvent::Forgotten { id }));
        agent.events.publish(describe(agent, &forgotten));
    }
    for member in members {
        match transition_kind(agent.last_seen(&member.id()).as_ref(), member) {
            Some(kind) => agent.events.publish(agent.member_event(kind, member)),
            None => agent.update_cache(member),
        }
    }
}

/// Returns the kind of event that leads from the known state of a member to the present one.
fn transition_kind(known: Option<&Member>, now: &Member) -> Option<&'static str> {
    let before = known.map(Member::status);
    let was_live = before.is_some_and(Status::is_live);
    match now.status() {
        status if status.is_live() && !was_live => Some("member-up"),
        Status::Dead if was_live => Some("member-failed"),
        Status::Left if before.is_some_and(|before| before != Status::Left) => Some("member-left"),
        Status::Dead | Status::Left => None,
        _ if known.is_none_or(|known| advertised_state(known) != advertised_state(now)) => {
            Some("member-updated")
        }
        Status::Leaving if before != Some(Status::Leaving) => Some("member-updated"),
        Status::Suspect if before != Some(Status::Suspect) => Some("member-suspected"),
        Status::Up if before == Some(Status::Suspect) => Some("member-refuted"),
        _ => None,
    }
}

/// Returns the state that a live member advertises.
fn advertised_state(member: &Member) -> (u64, &SocketAddr, &[u8]) {
    (member.epoch().get(), member.address(), member.meta())
}

fn describe(agent: &Agent, update: &Update) -> api_types::Event {
    let mut api_event = event(kind(update), update.to_string());
    match update {
        Update::Event(Event::Member(MemberEvent::Forgotten { id })) => {
            api_event.text = agent.with_name(api_event.text, id);
            api_event.id = Some(id.to_string());
            api_event.forgotten = agent.forget(id);
        }
        Update::Event(Event::Member(change)) => {
            if let Some(member) = change.member() {
                let before = agent.last_seen(&member.id());
                agent.update_cache(member);
                api_event.text = match (change, before) {
                    (MemberEvent::Updated { changes, .. }, Some(before)) => {
                        update::describe(&before, member, changes.restarted)
                    }
                    _ => agent.with_name(api_event.text, &member.id()),
                };
                api_event.member = Some(agent.describe(member));
            }
            if let MemberEvent::Failed { why, .. } = change {
                for id in &why.accusers {
                    replace_last_id(agent, &mut api_event.text, id);
                }
            }
        }
        Update::Event(Event::Detector(
            DetectorEvent::DatagramsBlocked { id }
            | DetectorEvent::LargeDatagramsLost { id }
            | DetectorEvent::ClockDiffers { id, .. }
            | DetectorEvent::ZoneDiffers { id, .. }
            | DetectorEvent::ClockAgrees { id },
        )) => api_event.text = agent.with_name(api_event.text, id),
        Update::Event(Event::Local(LocalEvent::IdChanged { old, .. })) => {
            // The old id is about to appear as another member.
            agent.cache().forget(old);
            agent.update_cache(&agent.gossip.local());
        }
        Update::Event(Event::Key(event)) => {
            let (key, owner) = key_and_owner(event);
            api_event.key = key.map(Into::into);
            api_event.owner = owner.map(ToString::to_string);
            if let Some(id) = owner {
                replace_last_id(agent, &mut api_event.text, id);
            }
            if matches!(event, KeyEvent::Refused { .. } | KeyEvent::StoreFull) {
                agent.observed().key_refusal = Some(api_event.text.clone());
            }
        }
        _ => {}
    }
    api_event
}

/// Returns the key that an event is about, and its owner.
fn key_and_owner(event: &KeyEvent) -> (Option<&[u8]>, Option<&NodeId>) {
    match event {
        KeyEvent::Changed { key, owner } | KeyEvent::Removed { key, owner } => {
            (Some(&**key), owner.as_ref())
        }
        KeyEvent::Voided { owner } => (None, Some(owner)),
        KeyEvent::Refused { owner, .. } => (None, owner.as_ref()),
        _ => (None, None),
    }
}

/// Replaces the last occurrence of a member's id with its name. Tags or a key may precede it.
fn replace_last_id(agent: &Agent, text: &mut String, id: &NodeId) {
    let digits = format!("{id:.8}");
    if let Some(at) = text.rfind(&digits) {
        text.replace_range(at..at + digits.len(), &agent.name(id));
    }
}

fn kind(update: &Update) -> &'static str {
    match update {
        Update::Lagged { .. } | Update::Event(Event::Lagged { .. }) => "lagged",
        Update::Warning(_)
        | Update::Event(
            Event::Member(MemberEvent::TableFull)
            | Event::Key(
                KeyEvent::StoreFull
                | KeyEvent::Refused { .. }
                | KeyEvent::StampsAhead { .. }
                | KeyEvent::NotHandedOver,
            )
            | Event::Detector(
                DetectorEvent::DatagramsBlocked { .. }
                | DetectorEvent::LargeDatagramsLost { .. }
                | DetectorEvent::ClockDiffers { .. }
                | DetectorEvent::ZoneDiffers { .. },
            ),
        ) => "warning",
        Update::Event(Event::Member(event)) => match event {
            MemberEvent::Up { .. } => "member-up",
            MemberEvent::Updated { .. } => "member-updated",
            MemberEvent::Suspected { .. } => "member-suspected",
            MemberEvent::Refuted { .. } => "member-refuted",
            MemberEvent::Failed { .. } => "member-failed",
            MemberEvent::Left { .. } => "member-left",
            MemberEvent::Forgotten { .. } => "member-forgotten",
            _ => "other",
        },
        Update::Event(Event::Detector(DetectorEvent::Isolated)) => "isolated",
        Update::Event(Event::Detector(DetectorEvent::Reconnected)) => "reconnected",
        Update::Event(Event::Local(LocalEvent::Conflict { .. } | LocalEvent::IdChanged { .. })) => {
            "conflict"
        }
        Update::Event(Event::Local(LocalEvent::Accused { .. })) => "accused",
        Update::Event(Event::Key(_)) => "key",
        Update::Event(Event::Seal(_)) => "seal",
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::state::leases::Leases;

    #[tokio::test]
    async fn snapshot_publishes_missed_changes() {
        let node = async |name| {
            let builder = gossip_tokio::bind("127.0.0.1:0").cluster("test");
            builder.tags([("name", name)]).start().await.unwrap()
        };
        let first = node("first").await;
        let second = node("second").await;
        let agent = Agent::new(first, "test".into(), PathBuf::new(), None, Leases::default());
        let (_, mut events) = agent.events.subscribe(0);
        let mut api_event = |members: &[Member]| {
            reconcile(&agent, members);
            let events = std::iter::from_fn(|| events.try_recv().ok());
            events.map(|event| (event.kind.clone(), event.text.clone())).collect::<Vec<_>>()
        };
        let own = agent.gossip.local();
        let here = [own.clone(), second.local()];
        let line = |member: &Member, name: &str| {
            member.to_string().replacen(&format!("{:.8}", member.id()), name, 1)
        };
        assert_eq!(api_event(&here), [("member-up".into(), line(&here[1], "second"))]);
        assert_eq!(api_event(&here), []);
        second.set_tag("name", "other").unwrap();
        let changed = [own.clone(), second.local()];
        let text = r#"other changed tag name from "second" to "other""#;
        assert_eq!(api_event(&changed), [("member-updated".into(), text.into())]);
        assert_eq!(api_event(&[own]), [("member-forgotten".into(), "other is forgotten".into())]);
    }
}
