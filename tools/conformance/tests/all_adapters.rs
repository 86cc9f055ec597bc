//! One cluster of nodes on tokio, smol, async-std and threads, and the swarms of all adapters.

mod adapters;
mod swarms;

use conformance::{Adapter, scenarios};

#[test]
fn one_cluster_of_all_adapters() {
    scenarios::one_cluster_of_all_adapters(&adapters::ALL.map(Adapter::new));
}
