//! All commands except `agent` and `demo`.

mod cluster;
mod decode;
mod help;
mod input;
mod kv;
mod lease;
mod lifecycle;
mod members;
mod messages;
mod output;
mod reachability;
mod seal;
mod selection;
mod token;
mod top;

use std::process::ExitCode;

use crate::cli::{Command, RoundTrips};
use crate::client::{CliError, CliResult};
use crate::util::text::print_error;

/// Runs a command, and reports its error on the standard error.
pub(crate) fn run(command: Command) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result =
        runtime.map_err(CliError::from).and_then(|runtime| runtime.block_on(execute(command)));
    match result {
        Ok(code) => code,
        Err(error) if error.is_closed_pipe() => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&error);
            ExitCode::from(error.code())
        }
    }
}

async fn execute(command: Command) -> CliResult<ExitCode> {
    let result = match command {
        Command::Lease(options) => return lease::run(&options).await,
        Command::Members(options) => members::list(options).await,
        Command::Rtt(RoundTrips { member: Some(one), other: Some(other), stale, common }) => {
            selection::distance(&one, &other, stale, &common).await
        }
        Command::Nearest(options) => selection::nearest(&options).await,
        Command::Owners(options) => selection::owners(&options).await,
        Command::Rtt(options) => members::round_trips(&options).await,
        Command::Reachability(options) => reachability::run(&options).await,
        Command::Info(common) => cluster::info(&common).await,
        Command::Why(one) => cluster::why(&one).await,
        Command::Join(seeds) => cluster::join(seeds).await,
        Command::Wait(options) => lifecycle::wait(&options).await,
        Command::Bootstrap(common) => lifecycle::bootstrap(&common).await,
        Command::Reload(common) => lifecycle::reload(&common).await,
        Command::Leave(common) => lifecycle::leave(&common).await,
        Command::Forget(one) => cluster::forget(&one).await,
        Command::Tags(tags) => cluster::tags(tags).await,
        Command::Events(options) => messages::events(&options).await,
        Command::Publish(publish) => messages::publish(publish).await,
        Command::Subscribe(subscribe) => messages::subscribe(&subscribe).await,
        Command::Query(query) => messages::query(query).await,
        Command::Kv(command) => kv::run(command).await,
        Command::Seal(command) | Command::Keys(command) => seal::run(command).await,
        Command::Top(common) => top::run(&common).await,
        Command::Ui(common) => token::ui(&common).await,
        Command::Token(options) => token::print(&options).await,
        Command::Decode(decode) => decode::run(&decode),
        Command::Completions { shell } => help::completions(shell),
        Command::Man => help::manual(),
        Command::Agent(_) | Command::Demo(_) => unreachable!("`main` runs agents"),
    };
    result.map(|()| ExitCode::SUCCESS)
}
