//! Service discovery: each instance publishes its address in a node-owned key, and clients read the keys.
//!
//! `cargo run -p gossip-tokio --example service_discovery`
//!
//! The key is `service/<service>/<instance>`. It needs no TTL: a member's keys are dropped when it leaves, and the
//! owner's status shows when it has died.

use std::io;
use std::net::SocketAddr;

use gossip_tokio::{Config, Error, Gossip, Scope, Status};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

type Failure = Box<dyn std::error::Error>;

/// An instance of the service `web`.
struct Instance {
    gossip: Gossip,
    server: JoinHandle<()>,
}

impl Instance {
    async fn start(name: &'static str, seeds: &[SocketAddr]) -> Result<Self, Failure> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let server = tokio::spawn(async move {
            while let Ok((mut call, _)) = listener.accept().await {
                let _ = call.write_all(name.as_bytes()).await; // the client may be gone
            }
        });
        let gossip = start(seeds).await?;
        // Start the server first, because calls arrive as soon as clients see the key.
        gossip.keys().set(Scope::Own, format!("service/web/{name}"), address.to_string())?;
        Ok(Self { gossip, server })
    }

    /// Stops without notifying the cluster, like a crash.
    async fn crash(self) {
        self.server.abort();
        self.gossip.shutdown().await;
    }

    /// Leaves the cluster first, so that clients stop sending calls.
    async fn stop(self) {
        self.gossip.leave().await;
        self.server.abort();
    }
}

async fn start(seeds: &[SocketAddr]) -> Result<Gossip, Error> {
    let node = gossip_tokio::bind("127.0.0.1:0").cluster("service discovery");
    node.config(Config::local()).seeds(seeds).start().await
}

/// Returns the addresses of the live instances that are not leaving. Suspects count, because most of them recover.
fn instances(gossip: &Gossip, service: &str) -> Vec<SocketAddr> {
    let prefix = format!("service/{service}/");
    gossip.read(|node| {
        let members = node.live_members().filter(|member| member.status() != Status::Leaving);
        let keys = members.flat_map(|member| node.keys().of(&member.id()));
        let of_service = keys.filter(|key| key.key.starts_with(prefix.as_bytes()));
        of_service.filter_map(|key| str::from_utf8(key.value).ok()?.parse().ok()).collect()
    })
}

/// Tries the instances until one responds, because an instance that has just crashed may still be listed.
async fn call(gossip: &Gossip, service: &str) -> io::Result<String> {
    for instance in instances(gossip, service) {
        if let Ok(mut stream) = TcpStream::connect(instance).await {
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await?;
            return Ok(answer);
        }
    }
    Err(io::Error::other("no instance responded"))
}

async fn run() -> Result<Vec<String>, Failure> {
    let client = start(&[]).await?;
    let seeds = [client.local_addr()];
    let first = Instance::start("first", &seeds).await?;
    let second = Instance::start("second", &seeds).await?;
    client.until(|node| node.keys().iter().count() == 2).await;
    let mut seen = vec![format!("{} instances are live", instances(&client, "web").len())];

    let dead = first.gossip.id();
    first.crash().await;
    seen.push(format!("one instance crashed, and {} responded", call(&client, "web").await?));
    client.until(move |node| !node.member(&dead).is_some_and(|it| it.status().is_live())).await;
    seen.push(format!("the crash was detected: {} is live", instances(&client, "web").len()));

    second.stop().await;
    seen.push(format!("the other instance left: {} are live", instances(&client, "web").len()));
    Ok(seen)
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    for line in run().await? {
        println!("{line}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn calls_go_to_live_instances() {
        let expected = [
            "2 instances are live",
            "one instance crashed, and second responded",
            "the crash was detected: 1 is live",
            "the other instance left: 0 are live",
        ];
        assert_eq!(run().await.unwrap(), expected);
    }
}
