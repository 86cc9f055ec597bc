//! One cluster of nodes on tokio, smol, async-std and threads, and the swarms of all adapters.

mod adapters;
mod swarms;

use std::process::ExitCode;

use conformance::scenarios::one_cluster_of_all_adapters;
use conformance::swarms::one_swarm_of_all_adapters;
use conformance::{Adapter, Suite};
use gossip_std_threads::start_swarm as on_threads;

use crate::swarms::{on_smol, on_tokio};

fn main() -> ExitCode {
    let one_cluster = || one_cluster_of_all_adapters(&adapters::ALL.map(Adapter::new));
    let one_swarm = || one_swarm_of_all_adapters(&[on_tokio, on_smol, on_threads]);
    Suite::new()
        .test("one_cluster_of_all_adapters", one_cluster)
        .test("one_swarm_of_all_adapters", one_swarm)
        .swarms("tokio", on_tokio)
        .swarms("smol", on_smol)
        .swarms("threads", on_threads)
        .run()
}
