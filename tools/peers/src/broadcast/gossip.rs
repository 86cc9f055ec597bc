//! gossip's nodes, each with a subscriber.

use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use gossip_sim::{App, Cx, Network, Sim};

use super::run::{Broadcaster, Received, Report, number};
use crate::Error;
use crate::simulated::sim_config;

/// A subscriber that records the messages of others.
struct Listener(Vec<Report>);

impl App for Listener {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        let Event::Topic(TopicEvent::Published { origin, payload, .. }) = event else { return };
        if *origin != cx.id() {
            let at = cx.now().as_micros();
            if let Some(number) = number(payload) {
                self.0.push(Report { number, at });
            }
        }
    }
}

/// Starts a cluster that begins to join.
pub(super) fn start(size: u32, network: Network, seed: u64) -> Sim {
    let listener = |cx: &mut Cx<'_>| {
        cx.subscribe(topic());
        Listener(Vec::new())
    };
    let mut sim =
        Sim::with_apps(size as usize, sim_config(network, seed), &Config::lan(), listener);
    sim.join_all(Duration::ZERO);
    sim
}

impl Broadcaster for Sim {
    fn publish(&mut self, sender: u32, payload: &[u8]) -> Result<(), Error> {
        let publish = |_: &mut Listener, cx: &mut Cx<'_>| cx.publish(topic(), payload, Order::Fifo);
        self.call(sender as usize, publish)?;
        Ok(())
    }

    fn received(self) -> Received {
        let mut received = Received::default();
        for (node, listener) in self.apps::<Listener>() {
            let stats = self.node(node).stats().broadcast;
            received.copies += stats.learned + stats.repeated;
            received.reports.extend(&listener.0);
        }
        received
    }
}

fn topic() -> Topic {
    Topic::new("peers")
}
