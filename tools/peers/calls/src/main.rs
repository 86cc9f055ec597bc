//! `peers calls` as a program of its own.

use clap::Parser;
use peers_calls::{Calls, measure};

fn main() -> anyhow::Result<()> {
    measure(&Calls::parse())
}
