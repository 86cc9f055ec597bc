//! `gossip top`: the cluster in the terminal.

mod poll;
mod state;
mod view;

use std::io::IsTerminal;
use std::time::Duration;

use ratatui::crossterm::event::{self, KeyEventKind};
use rustix::process::Signal;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::poll::{Snapshot, poll};
use self::state::{Effect, State};
use super::output::print_json;
use crate::api_types::{Event, Why};
use crate::cli::ClientOptions;
use crate::client::{CliError, CliResult, Client, url_encode};
use crate::supervisor::Signals;
use crate::util::text::sanitize;

/// Time between two polls of the agent, and between two attempts to reach it again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Number of updates that may wait for the loop. Senders wait beyond that.
const UPDATE_QUEUE: usize = 64;

/// An update for the view.
enum Update {
    Terminal(event::Event),
    Snapshot(CliResult<Snapshot>),
    Event(Event),
    Why(CliResult<Why>),
}

/// Shows the cluster until the user quits. Without a terminal it prints JSON alone.
pub(crate) async fn run(common: &ClientOptions) -> CliResult {
    let client = Client::new(common)?;
    let first = poll(&client).await?;
    if common.json {
        return print(&client, first).await;
    }
    if !std::io::stdout().is_terminal() || !std::io::stdin().is_terminal() {
        let advice = "`gossip top` needs a terminal: use --json, or `gossip members --watch`";
        return Err(CliError::Usage(advice.to_owned()));
    }
    let mut state = State::default();
    state.on_snapshot(first);
    let (sender, updates) = channel(UPDATE_QUEUE);
    std::thread::spawn({
        let sender = sender.clone();
        move || read_terminal(&sender)
    });
    tokio::spawn(poll_agent(client.clone(), sender.clone()));
    tokio::spawn(follow(client.clone(), sender.clone()));
    let has_colors = console::colors_enabled();
    // It also restores the terminal if the program panics.
    let mut terminal = ratatui::try_init()?;
    let result = tokio::select! {
        result = show(&mut terminal, state, has_colors, updates, &client, &sender) => result,
        result = shutdown_signal() => result,
    };
    ratatui::restore();
    result
}

/// Draws after each update.
async fn show(
    terminal: &mut ratatui::DefaultTerminal,
    mut state: State,
    has_colors: bool,
    mut updates: Receiver<Update>,
    client: &Client,
    sender: &Sender<Update>,
) -> CliResult {
    loop {
        terminal.draw(|frame| {
            view::draw(&state, frame.area(), frame.buffer_mut());
            if !has_colors {
                view::remove_colors(frame.buffer_mut());
            }
        })?;
        let Some(update) = updates.recv().await else { return Ok(()) };
        match update {
            Update::Snapshot(Ok(snapshot)) => state.on_snapshot(snapshot),
            Update::Snapshot(Err(error)) => state.poll_error = Some(sanitize(&error.to_string())),
            Update::Event(event) => state.on_event(event),
            Update::Why(result) => {
                state.on_why(result.map_err(|error| sanitize(&error.to_string())));
            }
            Update::Terminal(event::Event::Key(key)) if key.kind != KeyEventKind::Release => {
                match state.on_key(key) {
                    Some(Effect::Quit) => return Ok(()),
                    Some(Effect::AskWhy(id)) => {
                        tokio::spawn(why(client.clone(), id, sender.clone()));
                    }
                    None => {}
                }
            }
            // A new size is drawn like any other change.
            Update::Terminal(_) => {}
        }
    }
}

/// Waits for a termination signal, so that the terminal can be restored.
async fn shutdown_signal() -> CliResult {
    Signals::new(&[Signal::TERM, Signal::HUP, Signal::INT])?.recv().await;
    Ok(())
}

/// Forwards key presses and resize events. The thread runs until the process exits.
fn read_terminal(sender: &Sender<Update>) {
    while let Ok(event) = event::read() {
        if sender.blocking_send(Update::Terminal(event)).is_err() {
            return;
        }
    }
}

/// Polls the agent periodically.
async fn poll_agent(client: Client, sender: Sender<Update>) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if sender.send(Update::Snapshot(poll(&client).await)).await.is_err() {
            return;
        }
    }
}

/// Streams events, and reconnects if the agent restarts. Each stream begins with the event history.
async fn follow(client: Client, sender: Sender<Update>) {
    let path = "/v1/events?last=100";
    loop {
        if let Ok(mut events) = client.get_stream(path).await {
            while let Ok(event) = events.next().await {
                if sender.send(Update::Event(event)).await.is_err() {
                    return;
                }
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn why(client: Client, id: String, sender: Sender<Update>) {
    let why = client.get(&format!("/v1/members/{}/why", url_encode(&id))).await;
    // The receiver is gone only if the process is exiting.
    let _ = sender.send(Update::Why(why)).await;
}

/// Prints a line of JSON each second.
async fn print(client: &Client, mut snapshot: Snapshot) -> CliResult {
    loop {
        print_json(&snapshot)?;
        sleep(POLL_INTERVAL).await;
        snapshot = poll(client).await?;
    }
}
