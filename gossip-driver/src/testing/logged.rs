//! The log lines of a call, for tests.

use std::fmt::{self, Write as _};
use std::sync::{Arc, LazyLock, Mutex};

use tracing::field::{Field, Visit};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Level, Subscriber};

use crate::testing::listener::Listener;

/// Calls `f` with a log for this thread.
pub(crate) fn with_log<R>(log: impl Subscriber + Send + Sync, f: impl FnOnce() -> R) -> R {
    // While tracing knows only one subscriber, the first thread to reach a callsite can disable it for all threads.
    static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));
    LazyLock::force(&SECOND);
    tracing::subscriber::with_default(log, f)
}

/// Calls `f`. Returns its result, and what this thread logged with level INFO, WARN or ERROR.
pub(crate) fn capture_logs<R>(f: impl FnOnce() -> R) -> (R, Vec<(Level, String)>) {
    let lines = Arc::<Mutex<Vec<_>>>::default();
    let collected = Arc::clone(&lines);
    let collect = move |event: &Event<'_>| {
        let mut line = Line::default();
        event.record(&mut line);
        collected.lock().unwrap().push((*event.metadata().level(), line.0));
    };
    let result = with_log(Listener(Level::INFO, collect), f);
    let lines = std::mem::take(&mut *lines.lock().unwrap());
    (result, lines)
}

/// Calls `f`. Returns its result, and what this thread logged with level WARN.
pub(crate) fn capture_warnings<R>(f: impl FnOnce() -> R) -> (R, Vec<String>) {
    let (result, lines) = capture_logs(f);
    let warnings = lines.into_iter().filter(|(level, _)| *level == Level::WARN);
    (result, warnings.map(|(_, line)| line).collect())
}

/// The message of an event. Its other fields are left out.
#[derive(Default)]
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            write!(self.0, "{value:?}").unwrap();
        }
    }
}
