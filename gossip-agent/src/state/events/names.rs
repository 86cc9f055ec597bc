//! The cluster as Serf scripts see it.
//!
//! Serf identifies a member by its name. So scripts hear only of a name's *holder*, the live member that joined first.
//! When the holder departs, the next member joins, and a name's joins and departures alternate.

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexMap;

use super::DEPARTURES;
use crate::api_types::{Event, Member};

/// The live members, according to the events so far.
#[derive(Default)]
pub(super) struct Names {
    /// The members of each name by id, the holder first.
    members: HashMap<String, IndexMap<String, Member>>,
    /// The name of each id.
    names: HashMap<String, String>,
}

impl Names {
    /// Returns another live member with the same name and address.
    pub(super) fn at_same_address(&self, member: &Member) -> Option<&Member> {
        let mut namesakes = self.members.get(&member.name)?.values();
        namesakes.find(|other| other.address == member.address && other.id != member.id)
    }

    /// Returns whether a live member with a later epoch has the same name and address.
    pub(super) fn has_successor(&self, member: &Member) -> bool {
        self.at_same_address(member).is_some_and(|other| member.epoch < other.epoch)
    }

    /// Applies an event, and returns the events that Serf scripts receive for it.
    pub(super) fn apply(&mut self, event: &Arc<Event>) -> Vec<Arc<Event>> {
        let Some(member) = event.subject() else { return Vec::new() };
        match event.kind.as_str() {
            kind if DEPARTURES.contains(&kind) => self.remove(&member.id, event.clone()),
            "member-forgotten" => {
                // A full member list also evicts suspects.
                let mut events = self.remove(&member.id, about("member-failed", member));
                if !self.members.contains_key(&member.name) {
                    events.push(event.clone());
                }
                events
            }
            // Serf reports only that a member has left, not that it is leaving.
            _ if member.status == "leaving" => Vec::new(),
            _ => self.insert(event, member),
        }
    }

    fn insert(&mut self, event: &Arc<Event>, member: &Member) -> Vec<Arc<Event>> {
        let mut events = Vec::new();
        // For a script, a renamed member leaves and another one joins.
        if let Some(name) = self.names.get(&member.id).filter(|name| **name != member.name) {
            let old = about("member-left", &self.members[name][&member.id]);
            events = self.remove(&member.id, old);
        }
        self.names.insert(member.id.clone(), member.name.clone());
        let members = self.members.entry(member.name.clone()).or_default();
        match members.insert_full(member.id.clone(), member.clone()) {
            (0, None) => events.push(about("member-up", member)),
            (0, Some(_)) => events.push(event.clone()),
            _ => {}
        }
        events
    }

    /// Removes a member. If it held its name, returns its departure and the next holder's join.
    fn remove(&mut self, id: &str, departure: Arc<Event>) -> Vec<Arc<Event>> {
        let mut events = Vec::new();
        let Some(name) = self.names.remove(id) else { return events };
        let members = self.members.entry(name.clone()).or_default();
        if let Some((0, ..)) = members.shift_remove_full(id) {
            events.push(departure);
            events.extend(members.first().map(|(_, next)| about("member-up", next)));
        }
        if members.is_empty() {
            self.members.remove(&name);
        }
        events
    }
}

/// Creates an event for Serf scripts, which read only its kind and member.
fn about(kind: &str, member: &Member) -> Arc<Event> {
    Arc::new(Event { kind: kind.into(), member: Some(member.clone()), ..Event::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies events such as `up 1 web`, with a kind, an id and a name, and checks what scripts receive for each.
    fn check(steps: &[(&str, &str)]) {
        let mut names = Names::default();
        for (step, expected) in steps {
            let [kind, id, name] = Vec::from_iter(step.split(' ')).try_into().unwrap();
            let member = Member { id: id.into(), name: name.into(), ..Member::default() };
            let events = names.apply(&about(&format!("member-{kind}"), &member));
            let heard = events.into_iter().map(|event| {
                let Member { id, name, .. } = event.subject().unwrap();
                format!("{} {id} {name}", event.kind.trim_start_matches("member-"))
            });
            assert_eq!(Vec::from_iter(heard).join(", "), *expected, "{step}");
        }
        assert!(names.members.is_empty() && names.names.is_empty());
    }

    #[test]
    fn only_the_first_member_with_a_name_is_reported() {
        check(&[
            ("up 1 web", "up 1 web"),
            ("up 2 web", ""),
            ("up 3 web", ""),
            ("updated 2 web", ""),
            ("updated 1 web", "updated 1 web"),
            ("left 2 web", ""),
            ("failed 1 web", "failed 1 web, up 3 web"),
            ("forgotten 1 web", ""),
            ("left 3 web", "left 3 web"),
            ("forgotten 3 web", "forgotten 3 web"),
        ]);
    }

    #[test]
    fn each_departure_follows_one_join() {
        check(&[
            ("left 1 web", ""),
            ("up 1 web", "up 1 web"),
            ("failed 1 web", "failed 1 web"),
            ("left 1 web", ""),
            ("up 1 web", "up 1 web"),
            ("updated 1 db", "left 1 web, up 1 db"),
            ("forgotten 1 db", "failed 1 db, forgotten 1 db"),
        ]);
    }
}
