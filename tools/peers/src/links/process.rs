//! The members' processes, as the measuring process sees them.

use std::env;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use super::member::Report;
use super::network::Network;
use super::systems::System;
use super::{MEMBERS, PUBLISHER};
use crate::Error;

/// Timeout for all members to start and connect.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A member and its report, or `None` if its process has ended.
type Line = (u8, Option<Report>);

/// The processes of all members. They end when this is dropped.
pub(super) struct Processes {
    children: Vec<Child>,
    lines: Receiver<Line>,
}

impl Processes {
    /// Starts the members, and waits until all are connected.
    pub(super) fn start(system: System, network: &Network) -> Result<Self, Error> {
        let (sender, lines) = channel();
        let mut processes = Self { children: Vec::new(), lines };
        let deadline = Instant::now() + START_TIMEOUT;
        processes.spawn(system, network, sender.clone())?;
        let mut connected = 0;
        while connected < MEMBERS {
            let (member, report) = processes.next(deadline)?.ok_or("the members do not connect")?;
            match report {
                // A member dials those before it, so it starts once they listen.
                Report::Listening if member + 1 < MEMBERS => {
                    processes.spawn(system, network, sender.clone())?;
                }
                Report::Connected => connected += 1,
                _ => {}
            }
        }
        Ok(processes)
    }

    /// Starts the next member in its namespace.
    fn spawn(
        &mut self,
        system: System,
        network: &Network,
        sender: Sender<Line>,
    ) -> Result<(), Error> {
        let member = u8::try_from(self.children.len())?;
        let mut command = network.host(member).command(env::current_exe()?);
        command.args(["member", &system.to_string(), &member.to_string()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let output = child.stdout.take().ok_or("no pipe")?;
        self.children.push(child);
        thread::spawn(move || forward(member, output, &sender));
        Ok(())
    }

    /// Orders the publisher to publish for this long.
    pub(super) fn publish(&mut self, duration: Duration) -> Result<(), Error> {
        let input = self.children[usize::from(PUBLISHER)].stdin.as_mut().ok_or("no pipe")?;
        Ok(writeln!(input, "{}", duration.as_millis())?)
    }

    /// Returns the next report and its member, or `None` at the deadline.
    pub(super) fn next(&mut self, deadline: Instant) -> Result<Option<(u8, Report)>, Error> {
        let left = deadline.checked_duration_since(Instant::now());
        match left.and_then(|left| self.lines.recv_timeout(left).ok()) {
            Some((member, Some(report))) => Ok(Some((member, report))),
            Some((member, None)) => Err(self.failure(member)?.into()),
            None => Ok(None),
        }
    }

    /// Describes how a member's process has ended.
    fn failure(&mut self, member: u8) -> Result<String, Error> {
        let child = &mut self.children[usize::from(member)];
        let mut reason = String::new();
        child.stderr.take().ok_or("no pipe")?.read_to_string(&mut reason)?;
        Ok(format!("member {member} ended with {} {}", child.wait()?, reason.trim()))
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.children {
            // The process may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn forward(member: u8, output: ChildStdout, sender: &Sender<Line>) {
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    let reports = lines.filter_map(|line| serde_json::from_str(&line).ok());
    for report in reports.map(Some).chain([None]) {
        if sender.send((member, report)).is_err() {
            return;
        }
    }
}
