//! Query latency.

use std::time::Duration;

use clap::Args;
use gossip_core::{Event, Instant, QueryEvent, Targets};
use serde::Serialize;

use super::{Conditions, Curve, Error, Outcome, listener, nodes};
use gossip_sim::raw::Random;
use gossip_sim::{App, Cx, Sim};

/// Sends a query from a random node to all nodes, which each respond with 32 bytes.
#[derive(Clone, Copy, Debug, Args)]
pub struct Query {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Number of nodes that crash just before the query. At least one responder must remain.
    #[arg(long, default_value_t = 0)]
    pub dead: usize,
    /// The network during the query.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The random stream that chooses the querying node and the victims.
const STREAM: u64 = u64::MAX;

/// The longest time for a query.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    dead: usize,
    /// Seconds until the last response.
    all_answers_s: f64,
    /// Seconds until the query completed.
    ended_s: f64,
    answered: usize,
    declined: usize,
    /// Nodes that the result lists as silent.
    silent: usize,
}

/// The result of a query: when it completed, and how many members responded, declined or did neither.
#[derive(Clone, Copy)]
struct End {
    at: Instant,
    answered: usize,
    declined: usize,
    silent: usize,
}

/// A node that responds to every query and records the responses to its own.
#[derive(Default)]
struct Responder {
    last_response: Option<Instant>,
    end: Option<End>,
}

impl Responder {
    fn new(cx: &mut Cx<'_>) -> Self {
        cx.accept_queries(listener::topic());
        Self::default()
    }
}

impl App for Responder {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        match event {
            Event::Query(QueryEvent::Asked { question, .. }) => {
                // A completed query needs no response.
                let _ = cx.answer(*question, &[0; 32]);
            }
            Event::Query(QueryEvent::Answered { .. }) => self.last_response = Some(cx.now()),
            Event::Query(QueryEvent::Finished { answered, declined, silent, .. }) => {
                let answered = *answered;
                let declined = *declined;
                let silent = silent.len();
                self.end = Some(End { at: cx.now(), answered, declined, silent });
            }
            _ => {}
        }
    }
}

impl Query {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, dead, conditions } = *self;
        if dead + 1 >= nodes {
            return Err(format!("{dead} of {nodes} nodes cannot be dead"));
        }
        let config = conditions.config();
        let mut sim = conditions.settled_apps(seed, nodes, &config, Responder::new)?;
        let mut random = Random::new(seed, STREAM);
        let asker = listener::draw(&sim, &mut random);
        for _ in 0..dead {
            let victim = listener::draw_other(&sim, asker, &mut random);
            sim.crash(victim);
        }
        let begin = sim.now();
        let asked = sim.call(asker, |_: &mut Responder, cx| {
            cx.query(listener::topic(), b"?", &Targets::All, TIMEOUT)
        });
        asked.map_err(|error| error.to_string())?;
        let ended = |sim: &Sim| sim.app::<Responder>(asker).is_some_and(|app| app.end.is_some());
        sim.run_until(TIMEOUT + Duration::from_secs(1), ended);
        let app = sim.app::<Responder>(asker).ok_or("the querying node is gone")?;
        let end = app.end.ok_or("the query did not complete")?;
        let since = |at: Instant| at.saturating_duration_since(begin).as_secs_f64();
        let figures = Figures {
            nodes,
            dead,
            all_answers_s: app.last_response.map_or(0.0, since),
            ended_s: since(end.at),
            answered: end.answered,
            declined: end.declined,
            silent: end.silent,
        };
        Outcome::new(figures, Curve::default())
    }
}
