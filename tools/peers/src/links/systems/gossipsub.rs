//! Gossipsub of rust-libp2p, over TCP with Noise and Yamux.

use std::time::Duration;

use libp2p_core::upgrade::Version;
use libp2p_core::{Multiaddr, Transport};
use libp2p_gossipsub::{
    Behaviour, Config, ConfigBuilder, Event, IdentTopic, MessageAuthenticity, PublishError,
    ValidationMode,
};
use libp2p_identity::Keypair;
use libp2p_swarm::{Swarm, SwarmEvent};
use smol::stream::StreamExt;
use tokio::time::timeout;

use super::{Endpoint, PEERS, TOPIC};
use crate::Error;
use crate::links::network::address;
use crate::links::{PAYLOAD, PUBLISHER};

/// Number of messages that the publisher queues for a peer. `publish` fails only when all queues are full, so the
/// default of 5,000 gives no backpressure.
const PUBLISHER_QUEUE: usize = 1;

/// Time after which a queued message is dropped, and a seen one forgotten. The defaults are too short for slow links.
const QUEUE_TIMEOUT: Duration = Duration::from_hours(1);

/// Time between two attempts to publish. No event reports that a queue has room.
const RETRY: Duration = Duration::from_millis(10);

pub(in crate::links) struct Gossipsub {
    swarm: Swarm<Behaviour>,
}

fn config(index: u8) -> Result<Config, Error> {
    let mut config = ConfigBuilder::default();
    config.max_transmit_size(2 * PAYLOAD);
    config.publish_queue_duration(QUEUE_TIMEOUT).forward_queue_duration(QUEUE_TIMEOUT);
    config.duplicate_cache_time(QUEUE_TIMEOUT);
    // The other systems do not sign either.
    config.validation_mode(ValidationMode::Permissive);
    if index == PUBLISHER {
        config.connection_handler_queue_len(PUBLISHER_QUEUE);
    }
    Ok(config.build()?)
}

fn multiaddr(index: u8) -> Result<Multiaddr, Error> {
    let address = address(index);
    Ok(format!("/ip4/{}/tcp/{}", address.ip(), address.port()).parse()?)
}

impl Gossipsub {
    /// Drives the connections for a while, and discards their events.
    async fn drive(&mut self, duration: Duration) {
        let _ = timeout(duration, (&mut self.swarm).for_each(drop)).await;
    }
}

impl Endpoint for Gossipsub {
    async fn start(index: u8) -> Result<Self, Error> {
        let keypair = Keypair::generate_ed25519();
        let id = keypair.public().to_peer_id();
        let transport = libp2p_tcp::tokio::Transport::default()
            .upgrade(Version::V1Lazy)
            .authenticate(libp2p_noise::Config::new(&keypair)?)
            .multiplex(libp2p_yamux::Config::default())
            .boxed();
        let mut behaviour = Behaviour::new(MessageAuthenticity::Author(id), config(index)?)?;
        behaviour.subscribe(&IdentTopic::new(TOPIC))?;
        let mut swarm =
            Swarm::new(transport, behaviour, id, libp2p_swarm::Config::with_tokio_executor());
        swarm.listen_on(multiaddr(index)?)?;
        for earlier in 0..index {
            swarm.dial(multiaddr(earlier)?)?;
        }
        Ok(Self { swarm })
    }

    async fn connected(&mut self) -> Result<(), Error> {
        while self.swarm.behaviour().all_mesh_peers().count() < PEERS {
            self.drive(RETRY).await;
        }
        Ok(())
    }

    async fn publish(&mut self, payload: &[u8]) -> Result<(), Error> {
        loop {
            match self.swarm.behaviour_mut().publish(IdentTopic::new(TOPIC), payload) {
                Ok(_) => return Ok(()),
                Err(PublishError::AllQueuesFull(_)) => self.drive(RETRY).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Error> {
        while let Some(event) = self.swarm.next().await {
            if let SwarmEvent::Behaviour(Event::Message { message, .. }) = event {
                return Ok(message.data);
            }
        }
        Err("the swarm has stopped".into())
    }
}
