//! The program of one member. It publishes or receives, and reports to the measuring process on its output.

use std::io::{self, Write};
use std::time::{Duration, Instant};
use std::{process, thread};

use clap::{Args, value_parser};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

#[cfg(feature = "gossipsub")]
use super::systems::Gossipsub;
use super::systems::{Endpoint, Node, Swarm, System, Tcp};
use super::{MEMBERS, PAYLOAD};
use crate::Error;

/// A line of a member's output. Payloads are numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Report {
    Listening,
    Connected,
    /// The system has accepted the next payload.
    Published,
    /// No more payloads follow.
    Finished,
    Received(u32),
}

impl Report {
    fn print(self) -> Result<(), Error> {
        Ok(writeln!(io::stdout(), "{}", serde_json::to_string(&self)?)?)
    }
}

/// Options of one member in this process.
#[derive(Clone, Copy, Debug, Args)]
pub struct Member {
    system: System,
    #[arg(value_parser = value_parser!(u8).range(..i64::from(MEMBERS)))]
    index: u8,
}

impl Member {
    /// Runs the member until its input closes. A line of input makes it publish for that many milliseconds.
    ///
    /// # Errors
    ///
    /// Fails if the system does, or if a payload is damaged.
    pub fn run(self) -> Result<(), Error> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        match self.system {
            System::Node => runtime.block_on(serve::<Node>(self.index)),
            System::Swarm => runtime.block_on(serve::<Swarm>(self.index)),
            #[cfg(feature = "gossipsub")]
            System::Gossipsub => runtime.block_on(serve::<Gossipsub>(self.index)),
            System::Tcp => runtime.block_on(serve::<Tcp>(self.index)),
        }
    }
}

async fn serve<E: Endpoint>(index: u8) -> Result<(), Error> {
    let order = watch_input();
    let mut endpoint = E::start(index).await?;
    Report::Listening.print()?;
    endpoint.connected().await?;
    Report::Connected.print()?;
    tokio::select! {
        duration = order => publish(&mut endpoint, duration?).await?,
        failure = receive(&mut endpoint) => return failure,
    }
    // The system may still have payloads to send.
    receive(&mut endpoint).await
}

/// Returns the order to publish. Ends the process when the input closes, so no member outlives the measuring process.
fn watch_input() -> oneshot::Receiver<Duration> {
    let (sender, order) = oneshot::channel();
    thread::spawn(move || {
        let mut lines = io::stdin().lines().map_while(Result::ok);
        if let Some(ms) = lines.find_map(|line| line.parse().ok()) {
            let _ = sender.send(Duration::from_millis(ms));
            lines.for_each(drop);
        }
        process::exit(0);
    });
    order
}

async fn publish(endpoint: &mut impl Endpoint, duration: Duration) -> Result<(), Error> {
    let begin = Instant::now();
    let mut payload = vec![7; PAYLOAD];
    for number in (0_u32..).take_while(|_| begin.elapsed() < duration) {
        payload[..4].copy_from_slice(&number.to_le_bytes());
        endpoint.publish(&payload).await?;
        Report::Published.print()?;
    }
    Report::Finished.print()
}

/// Reports payloads until something fails.
async fn receive(endpoint: &mut impl Endpoint) -> Result<(), Error> {
    loop {
        let payload = endpoint.receive().await?;
        if payload.len() != PAYLOAD {
            return Err("a payload has the wrong length".into());
        }
        let number = u32::from_le_bytes(payload[..4].try_into()?);
        Report::Received(number).print()?;
    }
}
