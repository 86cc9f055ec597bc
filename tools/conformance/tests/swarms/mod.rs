//! The scenarios of swarms, on tokio, smol and threads.
//!
//! Each member has a thread, as if it were a process. The system shares out its time by threads, so on a busy machine
//! hundreds of members on one executor would starve beside those that have their own.

use std::thread;
use std::time::Duration;

use conformance::swarms::{self, Start};
use gossip_driver::Error;
use gossip_driver::swarm::{Options, Swarm};

const ALL: [Start; 3] = [on_tokio, on_smol, gossip_std_threads::start_swarm];

fn on_tokio(options: Options) -> Result<Swarm, Error> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::System)?;
    let swarm = runtime.block_on(gossip_tokio::start_swarm(options))?;
    // The driver outlives this member if it has siblings.
    let metrics = runtime.metrics();
    let ended = async move {
        while metrics.num_alive_tasks() > 0 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    thread::spawn(move || runtime.block_on(ended));
    Ok(swarm)
}

fn on_smol(options: Options) -> Result<Swarm, Error> {
    let (swarm, driver) = smol::block_on(gossip_smol::start_swarm(options))?;
    thread::spawn(|| smol::future::block_on(driver));
    Ok(swarm)
}

#[test]
fn one_swarm_of_all_adapters() {
    swarms::one_swarm_of_all_adapters(&ALL);
}

/// Runs a scenario on all adapters at the same time. A panic names the adapter as its thread.
fn on_each(scenario: fn(Start)) {
    thread::scope(|scope| {
        for (name, start) in ["tokio", "smol", "threads"].into_iter().zip(ALL) {
            let thread = thread::Builder::new().name(name.into());
            thread.spawn_scoped(scope, move || scenario(start)).expect("a thread starts");
        }
    });
}

macro_rules! tests {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            on_each(swarms::$name);
        }
    )*};
}

tests! {
    block_holds_until_it_is_lifted
    hint_moves_a_member
    validation_decides
    last_handle_dropped_stops_member
    leaf_warns_of_full_hubs
    leaver_flushes_its_messages
    names_work_like_addresses
    publisher_waits_for_peer
    publisher_waits_for_room
    seed_sends_from_called_address
    siblings_share_socket
    signed_members_rotate_their_key
    slow_reader_learns_its_lag
    mismatches_are_warned_of_once
}
