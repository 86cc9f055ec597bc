//! Small runs of the scenarios, with limits on their figures.

mod command;
mod keys;
mod lease;
mod liar;
mod messages;
mod preset_docs;
mod quality;
mod recovery;
mod spread_under_loss;

use gossip_lab::scenario::Outcome;

fn figure(outcome: &Outcome, name: &str) -> f64 {
    outcome.figures[name].as_f64().unwrap()
}
