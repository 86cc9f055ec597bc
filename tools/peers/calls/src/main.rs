//! `peers calls` as a program of its own.
//!
//! On a busy host, give it its own network namespace. To profile, select one system and size:
//!
//! ```sh
//! cargo build --release --manifest-path tools/peers/calls/Cargo.toml
//! unshare -rn sh -c 'ip link set lo up; tools/peers/target/release/peers-calls'
//! perf record tools/peers/target/release/peers-calls --system tokio-tls --payload 4096
//! ```

use clap::Parser;
use peers_calls::{Calls, measure};

fn main() -> anyhow::Result<()> {
    measure(&Calls::parse())
}
