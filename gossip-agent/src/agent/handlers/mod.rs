//! The tasks that run handlers.
//!
//! Each handler has its own bounded queue. It processes events and messages one at a time to preserve their order, and
//! up to `MAX_CONCURRENT_QUERIES` queries concurrently. A slow handler never blocks the node.
//!
//! Across handlers, a member's events take [turns](crate::state::events::Turn).

mod queue;
pub(super) mod script;
mod serf;
mod trigger;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::SelectAll;
use futures_util::{Stream, StreamExt};
use gossip_tokio::Report;
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::script::Script;
use self::trigger::Trigger;
use crate::settings::handler::{Handler, TriggerKind};
use crate::state::Agent;

/// Timeout for one run.
const RUN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a stopping agent waits for its handlers. Service managers kill it after 30 seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a stopping agent waits for its handlers before it logs that it is waiting.
const QUIET_SHUTDOWN_WAIT: Duration = Duration::from_millis(200);

/// Number of queries that a handler answers at a time.
const MAX_CONCURRENT_QUERIES: usize = 4;

/// The handlers of an agent, and the tasks that run them.
#[derive(Default)]
pub(super) struct Handlers {
    /// The current commands. Dropping a sender stops that handler's tasks after their current runs.
    running: Vec<watch::Sender<Arc<Handler>>>,
    tasks: JoinSet<()>,
}

impl Handlers {
    /// Replaces the handlers. A handler whose command changed keeps its queue.
    pub(super) fn replace(&mut self, agent: &Arc<Agent>, handlers: &[Handler]) {
        let mut old = std::mem::take(&mut self.running);
        for handler in handlers {
            let is_same = |old: &watch::Sender<Arc<Handler>>| **old.borrow() == *handler;
            let is_replacement = |old: &watch::Sender<Arc<Handler>>| {
                let old = old.borrow();
                old.triggers == handler.triggers && !handlers.contains(&old)
            };
            let kept = old.iter().position(is_same).or_else(|| old.iter().position(is_replacement));
            let running = match kept {
                Some(index) => old.swap_remove(index),
                None => self.start(agent, handler),
            };
            running.send_replace(Arc::new(handler.clone()));
            self.running.push(running);
        }
    }

    /// Starts the tasks of a handler, which receives every trigger from now on.
    fn start(&mut self, agent: &Arc<Agent>, handler: &Handler) -> watch::Sender<Arc<Handler>> {
        let (command, handler_now) = watch::channel(Arc::new(handler.clone()));
        let runner = Runner { agent: Arc::clone(agent), handler: handler_now };
        let mut ordered = SelectAll::new();
        if handler.when.iter().any(|when| matches!(when, TriggerKind::Event(_))) {
            ordered.push(trigger::events(agent, handler).boxed());
        }
        for when in &handler.when {
            match when {
                TriggerKind::Event(_) => {}
                TriggerKind::Topic(name) => ordered.push(trigger::messages(agent, name).boxed()),
                TriggerKind::Query(name) => {
                    let queries = trigger::queries(agent, name);
                    self.tasks.spawn(runner.clone().serve(queries, MAX_CONCURRENT_QUERIES));
                }
            }
        }
        self.tasks.spawn(runner.serve(ordered, 1));
        command
    }

    /// Waits for the handlers to drain their queues. Kills them after `SHUTDOWN_TIMEOUT`, or once `signal` is ready.
    pub(super) async fn finish(&mut self, signal: impl Future) {
        let tasks = &mut self.tasks;
        let mut all = Box::pin(async { while tasks.join_next().await.is_some() {} });
        if tokio::time::timeout(QUIET_SHUTDOWN_WAIT, &mut all).await.is_ok() {
            return;
        }
        tracing::info!("waiting for handlers to finish; send another signal to kill them");
        tokio::select! {
            () = all => return,
            () = tokio::time::sleep(SHUTDOWN_TIMEOUT) => {}
            _ = signal => {}
        }
        for handler in self.running.iter().filter(|running| !running.is_closed()) {
            tracing::warn!(
                "killing the handler `{}`: the agent is shutting down",
                handler.borrow().triggers
            );
        }
        self.tasks.shutdown().await;
    }
}

/// A task of a handler.
#[derive(Clone)]
struct Runner {
    agent: Arc<Agent>,
    handler: watch::Receiver<Arc<Handler>>,
}

impl Runner {
    /// Runs the handler for each trigger, `limit` of them at a time, until the handler is removed.
    async fn serve(self, triggers: impl Stream<Item = Trigger>, limit: usize) {
        let mut handler = self.handler.clone();
        let removed = async move { while handler.changed().await.is_ok() {} };
        let triggers = triggers.take_until(removed);
        triggers.for_each_concurrent(limit, |trigger| self.run(trigger)).await;
    }

    /// Runs the handler once. For a query, its output is the response, and a failure declines the query.
    async fn run(&self, trigger: Trigger) {
        let handler = Arc::clone(&self.handler.borrow());
        // The command may hold a secret.
        let name = &handler.triggers;
        let script = Script {
            command: &handler.command,
            env: &trigger.env_vars(&self.agent),
            input: &trigger.input(&handler),
            timeout: RUN_TIMEOUT,
            merge_stderr: handler.is_serf,
            is_response: trigger.query.is_some(),
        };
        match script.run().await {
            // Serf does not send empty responses.
            Ok(output) if output.is_empty() && handler.is_serf => {}
            Ok(output) => {
                if let Some(query) = trigger.query
                    && let Err(error) = query.answer(output)
                {
                    tracing::warn!("cannot send the response of the handler `{name}`: {error}");
                }
            }
            Err(error) => tracing::warn!("the handler `{name}` failed: {}", Report(&error)),
        }
    }
}
