//! The agent's log, written to standard error.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::json;
use tracing::Level;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt, reload};

use crate::settings::options::LogFormat;

/// Capacity of the queue for a slow terminal or pipe. Excess lines are dropped and counted.
const MAX_QUEUED_LINES: usize = 10_000;

/// Timeout for flushing the log at exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The log of this process. Dropping it waits for the last lines.
pub(super) struct Log(Lines);

/// A handle that changes the log level.
pub(super) struct LogLevel(reload::Handle<LevelFilter, Registry>);

impl Log {
    /// Installs the global subscriber.
    pub(super) fn start(format: LogFormat, level: &str) -> io::Result<(Self, LogLevel)> {
        let (filter, handle) = reload::Layer::new(filter(level));
        let lines = Lines::start(format)?;
        let writer = lines.clone();
        let layer = fmt::layer().log_internal_errors(false).with_writer(move || writer.clone());
        let layer = match format {
            LogFormat::Text => layer.with_ansi(console::colors_enabled_stderr()).boxed(),
            LogFormat::Json => layer.json().boxed(),
        };
        // Agents that share a process share the log of the first one.
        let _ = tracing_subscriber::registry().with(filter).with(layer).try_init();
        Ok((Self(lines), LogLevel(handle)))
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        let (done, last) = sync_channel(1);
        if self.0.queue.try_send(Line::Last(done)).is_ok() {
            // The terminal may be blocked indefinitely.
            let _ = last.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

impl LogLevel {
    /// Sets the minimum level. Has no effect if the log belongs to another agent.
    pub(super) fn set(&self, level: &str) {
        let _ = self.0.reload(filter(level));
    }
}

/// Returns the filter for a level that the settings have checked.
fn filter(level: &str) -> LevelFilter {
    LevelFilter::from_level(level.parse().unwrap_or(Level::INFO))
}

/// The queue of log lines. A separate thread writes them, so a blocked terminal cannot block the node.
#[derive(Clone)]
struct Lines {
    queue: SyncSender<Line>,
    lost: Arc<AtomicUsize>,
}

enum Line {
    Text(Vec<u8>),
    /// A flush marker, which is acknowledged once all earlier lines are written.
    Last(SyncSender<()>),
}

impl Lines {
    fn start(format: LogFormat) -> io::Result<Self> {
        let (queue, lines) = sync_channel(MAX_QUEUED_LINES);
        let lost = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&lost);
        let thread = thread::Builder::new().name("gossip-log".into());
        thread.spawn(move || write_all(&lines, &counter, format, &mut io::stderr()))?;
        Ok(Self { queue, lost })
    }
}

/// Takes one line per call.
impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.queue.try_send(Line::Text(line.to_vec())).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes lines as they arrive. Write errors are ignored, because there is nowhere to report them.
fn write_all(
    lines: &Receiver<Line>,
    lost: &AtomicUsize,
    format: LogFormat,
    output: &mut impl Write,
) {
    for line in lines {
        match line {
            Line::Text(text) => drop(output.write_all(&text)),
            Line::Last(done) => drop(done.try_send(())),
        }
        let lost = lost.swap(0, Ordering::Relaxed);
        if lost > 0 {
            let _ = writeln!(output, "{}", dropped_lines_notice(lost, format));
        }
    }
}

/// Returns the notice that replaces dropped lines, formatted like any other line.
fn dropped_lines_notice(lost: usize, format: LogFormat) -> String {
    let message = format!("log lines lost: {lost}");
    let timestamp = humantime::format_rfc3339_micros(SystemTime::now()).to_string();
    match format {
        LogFormat::Text => message,
        LogFormat::Json => json!({
            "timestamp": timestamp,
            "level": "WARN",
            "fields": {"message": message},
            "target": module_path!(),
        })
        .to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_drops_and_counts_lines() {
        let (queue, lines) = sync_channel(2);
        let lost = Arc::new(AtomicUsize::new(0));
        let mut writer = Lines { queue, lost: Arc::clone(&lost) };
        for line in ["1\n", "2\n", "3\n", "4\n"] {
            writer.write_all(line.as_bytes()).unwrap();
        }
        drop(writer);
        let mut output = Vec::new();
        write_all(&lines, &lost, LogFormat::Text, &mut output);
        assert_eq!(output, b"1\nlog lines lost: 2\n2\n");
    }

    #[test]
    fn dropped_lines_notice_is_json() {
        let gap: serde_json::Value =
            serde_json::from_str(&dropped_lines_notice(3, LogFormat::Json)).unwrap();
        assert_eq!(gap["fields"]["message"], "log lines lost: 3");
    }
}
