//! The measurement of one system's calls.

use std::time::Instant;

use anyhow::{Result, ensure};
use bytes::Bytes;
use cpu_time::ProcessTime;

/// The address of every server.
pub(crate) const LOOPBACK: &str = "127.0.0.1:0";

/// Number of calls before the clocks start.
pub(crate) const WARM_UP: u32 = 10;

/// The times per call, and the connections of the whole run.
pub(crate) struct Sample {
    pub(crate) micros: f64,
    pub(crate) cpu_micros: f64,
    pub(crate) connections: Option<f64>,
}

pub(crate) struct Run {
    pub(crate) payload: Bytes,
    pub(crate) calls: u32,
    answered: u32,
    start: Instant,
    cpu_start: ProcessTime,
    opens_before: Option<f64>,
}

impl Run {
    pub(crate) fn new(size: u32, calls: u32) -> Self {
        Self {
            payload: vec![7; size as usize].into(),
            calls,
            answered: 0,
            start: Instant::now(),
            cpu_start: ProcessTime::now(),
            opens_before: active_opens(),
        }
    }

    pub(crate) fn has_more(&self) -> bool {
        self.answered.saturating_sub(WARM_UP) < self.calls
    }

    /// Checks and counts an answer. The last one of the warm-up restarts the clocks.
    pub(crate) fn record(&mut self, answer: &[u8]) -> Result<()> {
        ensure!(answer == self.payload, "an answer differs from its request");
        self.answered += 1;
        if self.answered == WARM_UP {
            self.start = Instant::now();
            self.cpu_start = ProcessTime::now();
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Sample {
        Sample {
            micros: (self.start.elapsed() / self.calls).as_secs_f64() * 1e6,
            cpu_micros: (self.cpu_start.elapsed() / self.calls).as_secs_f64() * 1e6,
            connections: active_opens().zip(self.opens_before).map(|(now, before)| now - before),
        }
    }
}

/// Returns the number of TCP connections ever dialled in this network namespace.
fn active_opens() -> Option<f64> {
    let counters = std::fs::read_to_string("/proc/net/snmp").ok()?;
    let mut lines = counters.lines().filter(|line| line.starts_with("Tcp:"));
    let column = lines.next()?.split(' ').position(|name| name == "ActiveOpens")?;
    lines.next()?.split(' ').nth(column)?.parse().ok()
}
