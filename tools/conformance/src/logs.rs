//! The log lines of chosen nodes.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};

use gossip_core::NodeId;
use tracing::field::{Field, Visit};
use tracing::{Event, Level};

use crate::Listener;
use crate::wait::TIMEOUT;

/// The lines of each chosen node, by the text of its id.
static LINES: Mutex<Lines> = Mutex::new(BTreeMap::new());

type Lines = BTreeMap<String, Vec<(Level, String)>>;

/// Notified after each line.
static WRITTEN: Condvar = Condvar::new();

/// The lines that one node logs with level INFO, WARN or ERROR.
#[derive(Debug)]
pub struct Log(String);

impl Log {
    /// Starts to record the lines of a node, which no other scenario may use.
    pub fn of(node: NodeId) -> Self {
        static SET: Once = Once::new();
        SET.call_once(|| {
            tracing::subscriber::set_global_default(Listener(Level::INFO, collect))
                .expect("there is no other one");
        });
        let id = node.to_string();
        lines().insert(id.clone(), Vec::new());
        Self(id)
    }

    /// Checks that exactly one line contains `text`, and that it has this level. Returns it. A node logs an event
    /// after its subscribers have heard of it, so this waits for the line.
    #[track_caller]
    pub fn has_once(&self, level: Level, text: &str) -> String {
        let is_missing =
            |lines: &mut Lines| !lines[&self.0].iter().any(|(_, line)| line.contains(text));
        let waited = WRITTEN.wait_timeout_while(lines(), TIMEOUT, is_missing);
        let (all, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let lines = &all[&self.0];
        let found: Vec<_> = lines.iter().filter(|(_, line)| line.contains(text)).collect();
        let [(logged, line)] = found[..] else { panic!("`{text}` once in {lines:#?}") };
        assert_eq!(*logged, level, "{line}");
        line.clone()
    }

    /// Checks that no line has level WARN or ERROR.
    #[track_caller]
    pub fn has_no_warning(&self) {
        let lines = &lines()[&self.0];
        assert!(lines.iter().all(|(level, _)| *level == Level::INFO), "{lines:#?}");
    }
}

fn lines() -> MutexGuard<'static, Lines> {
    LINES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records the line of a chosen node.
fn collect(event: &Event<'_>) {
    let mut line = Line::default();
    event.record(&mut line);
    if let Some(lines) = lines().get_mut(&line.node) {
        lines.push((*event.metadata().level(), line.message + &line.fields));
        WRITTEN.notify_all();
    }
}

/// The parts of a line.
#[derive(Default)]
struct Line {
    node: String,
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let written = match field.name() {
            "node" => write!(self.node, "{value:?}"),
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
        written.expect("a string takes all");
    }
}
