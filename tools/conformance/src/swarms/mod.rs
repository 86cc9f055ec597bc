//! The scenarios of swarms, and what they share.

mod addresses;
mod exposure;
mod isolation;
mod lifecycle;
mod messages;
mod mixed;
mod nat;

use std::time::Duration;

use gossip_driver::swarm::{Builder, Config, Event, Events, Options, Swarm, Update};
use gossip_driver::{Error, Warning};

pub use self::addresses::*;
pub use self::exposure::*;
pub use self::isolation::*;
pub use self::lifecycle::*;
pub use self::messages::*;
pub use self::mixed::*;
pub use self::nat::*;
use crate::ports::with_own_port;
use crate::wait::{TIMEOUT, done};

/// The function of an adapter that starts a member, and drives it until its end.
pub type Start = fn(Options) -> Result<Swarm, Error>;

type Scenario = fn(Start);

/// The scenarios for one adapter, by name.
pub(crate) const ALL: &[(&str, Scenario)] = &[
    ("block_holds_until_it_is_lifted", block_holds_until_it_is_lifted),
    ("hint_moves_a_member", hint_moves_a_member),
    ("last_handle_dropped_stops_member", last_handle_dropped_stops_member),
    ("leaf_warns_of_full_hubs", leaf_warns_of_full_hubs),
    ("leaver_flushes_its_messages", leaver_flushes_its_messages),
    ("mismatches_are_warned_of_once", mismatches_are_warned_of_once),
    ("names_work_like_addresses", names_work_like_addresses),
    ("plaintext_is_bound_only_if_permitted", plaintext_is_bound_only_if_permitted),
    ("protected_member_keeps_strangers_out", protected_member_keeps_strangers_out),
    ("publisher_waits_for_peer", publisher_waits_for_peer),
    ("publisher_waits_for_room", publisher_waits_for_room),
    ("seed_sends_from_called_address", seed_sends_from_called_address),
    ("siblings_share_socket", siblings_share_socket),
    ("signed_members_rotate_their_key", signed_members_rotate_their_key),
    ("slow_reader_learns_its_lag", slow_reader_learns_its_lag),
    ("validation_decides", validation_decides),
];

/// Returns a configuration with short retry intervals.
fn fast_retry_config() -> Config {
    Config::default().with(|config| {
        config.ping_interval = Duration::from_millis(100);
        config.reconnect_interval = Duration::from_millis(100);
    })
}

/// Returns the builder of a member on a free port.
fn member(start: Start) -> Builder<Result<Swarm, Error>> {
    Builder::new(with_own_port("127.0.0.1"), start).name("chat")
}

/// Starts a member, and waits until it and its seed have a peer.
fn joined(builder: Builder<Result<Swarm, Error>>, seed: &Swarm) -> Swarm {
    let swarm = builder.seeds([seed.local_addr()]).start().unwrap();
    for member in [&swarm, seed] {
        assert!(done(member.until(|core| core.contacts().count() > 0)));
    }
    swarm
}

/// Waits for the first update that `pick` accepts. Nothing may be lost before it.
#[track_caller]
fn first<T>(events: &mut Events, pick: impl Fn(Update) -> Option<T>) -> T {
    loop {
        let update = events.wait_timeout(TIMEOUT).expect("there is one");
        let is_loss = matches!(update, Update::Lagged { .. } | Update::Event(Event::Gap { .. }));
        assert!(!is_loss, "{update}");
        if let Some(picked) = pick(update) {
            return picked;
        }
    }
}

/// Waits for the next message, and returns its text.
#[track_caller]
fn text(events: &mut Events) -> String {
    first(events, |update| match update {
        Update::Event(Event::Message(message)) => {
            Some(String::from_utf8_lossy(&message.payload).into_owned())
        }
        _ => None,
    })
}

#[track_caller]
fn warning(events: &mut Events) -> Warning {
    first(events, |update| match update {
        Update::Warning(warning) => Some(warning),
        _ => None,
    })
}
