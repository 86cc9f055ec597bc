//! gossip's nodes on tokio, started and used as by any application.

use std::io;

use gossip_tokio::{Config, Gossip, Subscription, TopicHandle, TopicUpdate};

use super::run::{Inbox, Publisher, Subscribers, Task};
use crate::Error;

const TOPIC: &str = "measured";

pub(super) struct Cluster {
    topic: TopicHandle,
    nodes: Vec<Gossip>,
}

/// Starts the nodes, and waits until all know each other.
pub(super) async fn start(task: Task, subscribers: &mut Subscribers) -> Result<Cluster, Error> {
    let mut config = Config::lan();
    config.datagram_budget = task.datagram_budget;
    let start = || gossip_tokio::bind("127.0.0.1:0").config(config.clone()).start();
    let mut nodes = vec![start().await?];
    for _ in 0..task.subscribers {
        let node = start().await?;
        node.join([nodes[0].local_addr()]).await;
        subscribers.spawn(subscribe(task, node.topic(TOPIC).subscribe()));
        nodes.push(node);
    }
    for node in &nodes {
        node.until(move |node| node.live_peer_count() == task.subscribers).await;
    }
    Ok(Cluster { topic: nodes[0].topic(TOPIC), nodes })
}

async fn subscribe(task: Task, mut messages: Subscription) -> io::Result<()> {
    let mut inbox = Inbox::new(task);
    while !inbox.is_complete() {
        match messages.next().await {
            Some(TopicUpdate::Message(message)) => inbox.read(&message.payload)?,
            other => return Err(io::Error::other(format!("{other:?} in place of a message"))),
        }
    }
    Ok(())
}

impl Publisher for Cluster {
    async fn publish(&mut self, payload: &[u8]) -> io::Result<()> {
        self.topic.publish(payload).await.map(drop).map_err(io::Error::other)
    }

    fn datagrams_sent(&self) -> Option<u64> {
        Some(self.nodes.iter().map(|node| node.stats().traffic.datagrams_sent).sum())
    }
}
