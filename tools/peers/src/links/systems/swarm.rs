//! gossip's `Swarm` on tokio, with the rate limit of a node.

use gossip_tokio::swarm::{Config, Event, Events, Update};

use super::{Endpoint, PEERS, TOPIC};
use crate::Error;
use crate::links::PUBLISHER;
use crate::links::network::address;

pub(in crate::links) struct Swarm {
    swarm: gossip_tokio::Swarm,
    events: Events,
}

/// Returns the defaults with a higher rate limit. The default limit would be the bottleneck on a 20 Mbit/s link.
fn config() -> Config {
    Config::default().with(|config| {
        config.bytes_per_second = gossip_tokio::Config::lan().repair.bytes_per_second;
        // A member publishes at most a quarter of this per second.
        config.broadcast.window_bytes = 4 * config.bytes_per_second as usize;
    })
}

impl Endpoint for Swarm {
    async fn start(index: u8) -> Result<Self, Error> {
        let seed = (index != PUBLISHER).then(|| address(PUBLISHER));
        let builder = gossip_tokio::swarm(address(index)).insecure().name(TOPIC).seeds(seed);
        let swarm = builder.config(config()).start().await?;
        Ok(Self { events: swarm.events(), swarm })
    }

    async fn connected(&mut self) -> Result<(), Error> {
        self.swarm.until(|core| core.contacts().count() == PEERS).await;
        Ok(())
    }

    async fn publish(&mut self, payload: &[u8]) -> Result<(), Error> {
        self.swarm.publish(payload).await?;
        Ok(())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Error> {
        while let Some(update) = self.events.next().await {
            if let Update::Event(Event::Message(message)) = update {
                return Ok(message.payload.to_vec());
            }
        }
        Err("the member has stopped".into())
    }
}
