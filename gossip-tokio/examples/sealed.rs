//! Rotates the encryption key of a running cluster.
//!
//! ```sh
//! cargo run -p gossip-tokio --example sealed
//! ```
//!
//! Five nodes share an encryption key, and a node without it cannot join. The nodes then add a new key, promote it and
//! remove the old one, and exchange messages along the way.

use std::error::Error;

use gossip_tokio::{Config, Gossip, KeyRing, SealKey, Suite, TopicUpdate, generate_key};

const NODES: usize = 5;

/// Starts a node on a free port, with or without the key.
async fn start(key: Option<&SealKey>, seeds: &[String]) -> Result<Gossip, gossip_tokio::Error> {
    let builder =
        gossip_tokio::bind("127.0.0.1:0").cluster("orders").config(Config::local()).seeds(seeds);
    let keyring = match key {
        Some(key) => KeyRing::from(key.clone()),
        None => KeyRing::default(),
    };
    builder.key_ring(keyring).start().await
}

/// Waits until every node knows that all others accept a key.
async fn wait_until_accepted(nodes: &[Gossip], key: &SealKey) {
    let id = key.id();
    for node in nodes {
        let is_accepted = move |node: &gossip_tokio::Node| {
            let keys = node.seal_keys();
            keys.iter().any(|status| status.key.id() == id && status.missing.is_empty())
        };
        node.until(is_accepted).await;
    }
}

/// Publishes from the first node, and waits until all nodes have the message.
async fn publish(nodes: &[Gossip], text: &str) -> Result<String, Box<dyn Error>> {
    let mut readers: Vec<_> = nodes.iter().map(|node| node.topic("news").subscribe()).collect();
    nodes[0].topic("news").publish(text).await?;
    let mut received = 0;
    for reader in &mut readers {
        if let Some(TopicUpdate::Message(_)) = reader.next().await {
            received += 1;
        }
    }
    Ok(format!("{received} nodes received \"{text}\""))
}

async fn run() -> Result<Vec<String>, Box<dyn Error>> {
    let mut steps = Vec::new();
    let old = generate_key(Suite::default())?;
    let new = generate_key(Suite::default())?;
    let mut nodes = vec![start(Some(&old), &[]).await?];
    let seeds = [nodes[0].local_addr().to_string()];
    for _ in 1..NODES {
        nodes.push(start(Some(&old), &seeds).await?);
    }
    for node in &nodes {
        node.until(|node| node.live_peer_count() == NODES - 1).await;
    }
    steps.push(format!("{NODES} nodes joined, encrypting with the old key"));

    let outsider = start(None, &seeds).await?;
    let joined = outsider.join(&seeds).await;
    steps.push(format!("a node without the key can join: {}", joined[0].result.is_ok()));
    outsider.leave().await;

    for node in &nodes {
        node.seal().add(new.clone())?;
    }
    wait_until_accepted(&nodes, &new).await;
    steps.push("all nodes accept the new key".into());
    for node in &nodes {
        node.seal().promote(new.id())?;
    }
    steps.push(publish(&nodes, "we encrypt with the new key").await?);
    for node in &nodes {
        node.seal().remove(old.id())?;
    }
    steps.push(publish(&nodes, "the old key is gone").await?);
    for node in nodes {
        node.leave().await;
    }
    Ok(steps)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    for step in run().await? {
        println!("{step}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn running_cluster_rotates_its_encryption_key() {
        let steps = run().await.unwrap();
        let expected = [
            "5 nodes joined, encrypting with the old key",
            "a node without the key can join: false",
            "all nodes accept the new key",
            "5 nodes received \"we encrypt with the new key\"",
            "5 nodes received \"the old key is gone\"",
        ];
        assert_eq!(steps, expected);
    }
}
