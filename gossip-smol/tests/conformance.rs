//! The conformance suite on smol and async-std.

use std::process::ExitCode;
use std::thread;

use async_std::task;
use conformance::{Adapter, Suite};
use gossip_smol::{Error, Gossip, Options};

fn on_smol(options: Options) -> Result<Gossip, Error> {
    let (gossip, driver) = smol::block_on(gossip_smol::start(options))?;
    smol::spawn(driver).detach();
    Ok(gossip)
}

fn on_async_std(options: Options) -> Result<Gossip, Error> {
    let (gossip, driver) = task::block_on(gossip_smol::start(options))?;
    task::spawn(driver);
    Ok(gossip)
}

/// Starts a node on a thread of its own.
fn on_own_thread(options: Options) -> Result<Gossip, Error> {
    let (gossip, driver) = smol::block_on(gossip_smol::start(options))?;
    thread::spawn(|| smol::block_on(driver));
    Ok(gossip)
}

fn main() -> ExitCode {
    Suite::new()
        .nodes("smol", Adapter::new(on_smol))
        .nodes("async_std", Adapter::new(on_async_std))
        .faults("faults", Adapter::new(on_own_thread))
        .run()
}
