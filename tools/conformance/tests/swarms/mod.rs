//! Starts a swarm member on tokio and smol.
//!
//! Each member has a thread, as if it were a process. The system shares out its time by threads, so on a busy machine
//! hundreds of members on one executor would starve beside those that have their own.

use std::thread;
use std::time::Duration;

use gossip_driver::Error;
use gossip_driver::swarm::{Options, Swarm};

pub(crate) fn on_tokio(options: Options) -> Result<Swarm, Error> {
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

pub(crate) fn on_smol(options: Options) -> Result<Swarm, Error> {
    let (swarm, driver) = smol::block_on(gossip_smol::start_swarm(options))?;
    thread::spawn(|| smol::future::block_on(driver));
    Ok(swarm)
}
