//! gossip's `Node` on tokio, with its preset for a local network.

use gossip_tokio::{Config, Gossip, Subscription, TopicHandle, TopicUpdate};

use super::{Endpoint, PEERS, TOPIC};
use crate::Error;
use crate::links::PUBLISHER;
use crate::links::network::address;

pub(in crate::links) struct Node {
    node: Gossip,
    topic: TopicHandle,
    messages: Subscription,
}

impl Endpoint for Node {
    async fn start(index: u8) -> Result<Self, Error> {
        let builder = gossip_tokio::bind(address(index)).insecure();
        let node = builder.config(Config::lan()).start().await?;
        let topic = node.topic(TOPIC);
        let messages = topic.subscribe();
        if index != PUBLISHER {
            node.join([address(PUBLISHER)]).await;
        }
        Ok(Self { node, topic, messages })
    }

    async fn connected(&mut self) -> Result<(), Error> {
        self.node.until(|node| node.live_peer_count() == PEERS).await;
        Ok(())
    }

    async fn publish(&mut self, payload: &[u8]) -> Result<(), Error> {
        self.topic.publish(payload).await?;
        Ok(())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Error> {
        while let Some(update) = self.messages.next().await {
            if let TopicUpdate::Message(message) = update {
                return Ok(message.payload.to_vec());
            }
        }
        Err("the node has stopped".into())
    }
}
