//! The `gossip` binary: the agent, and the CLI that controls it.

mod agent;
mod api;
mod api_types;
mod cli;
mod client;
mod command;
mod demo;
mod diagnostics;
mod dns;
mod page;
mod settings;
mod state;
mod supervisor;
mod util;

use std::process::ExitCode;

use cli::{Cli, Command};

fn main() -> ExitCode {
    if let Some(code) = supervisor::run_subprocess() {
        return code;
    }
    match Cli::read().command {
        Command::Agent(options) => agent::run(&options),
        Command::Demo(options) => demo::run(&options),
        command => command::run(command),
    }
}
