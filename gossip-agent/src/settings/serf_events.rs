//! The names of member events in HashiCorp's Serf.

/// Serf's member event names, and the corresponding event kinds.
pub(crate) const EVENTS: [(&str, &str); 5] = [
    ("member-join", "member-up"),
    ("member-leave", "member-left"),
    ("member-failed", "member-failed"),
    ("member-update", "member-updated"),
    ("member-reap", "member-forgotten"),
];

/// Returns the kinds of events that Serf has.
pub(crate) fn kinds() -> impl Iterator<Item = &'static str> {
    EVENTS.into_iter().map(|(_, kind)| kind)
}

/// Returns the kind of an event that has this name in Serf.
pub(crate) fn kind(name: &str) -> Option<&'static str> {
    EVENTS.into_iter().find(|(serf, _)| *serf == name).map(|(_, kind)| kind)
}
