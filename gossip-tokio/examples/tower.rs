//! Client-side load balancing with tower, using the cluster as the balancer's `Discover`.
//!
//! Three servers advertise their service address in a tag. The client is a member without a service. For each call it
//! picks two servers at random and uses the one with fewer pending calls. It adds servers that join, and removes those
//! that leave or die.
//!
//! `cargo run -p gossip-tokio --example tower`

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::{Stream, stream};
use gossip_tokio::{Event, Events, Gossip, Member, MemberEvent, NodeId, Status, Update};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tower::balance::p2c::Balance;
use tower::discover::{Change, Discover};
use tower::load::{CompleteOnResponse, PendingRequests};
use tower::{BoxError, Service, ServiceExt};

/// The tag that holds a service's address.
const SERVICE: &str = "service";

/// A client for one server.
struct Server(SocketAddr);

impl Service<()> for Server {
    type Response = String;
    type Error = std::io::Error;
    type Future = Pin<Box<dyn Future<Output = Result<String, std::io::Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    /// Asks the server for its name.
    fn call(&mut self, (): ()) -> Self::Future {
        let address = self.0;
        Box::pin(async move {
            let mut name = String::new();
            TcpStream::connect(address).await?.read_to_string(&mut name).await?;
            Ok(name)
        })
    }
}

/// A server that counts its pending calls.
type Measured = PendingRequests<Server>;

/// Turns a node's events into changes to the set of servers.
struct Servers {
    events: Events,
    /// The addresses of the servers in the balancer.
    known: BTreeMap<NodeId, SocketAddr>,
    changes: VecDeque<Change<NodeId, Measured>>,
}

impl Servers {
    /// Returns a stream that ends when the node stops. Any such stream implements `Discover`.
    fn discover(
        events: Events,
    ) -> impl Discover<Key = NodeId, Service = Measured, Error = Infallible> + Unpin {
        let servers = Self { events, known: BTreeMap::new(), changes: VecDeque::new() };
        Box::pin(servers.into_stream())
    }

    fn into_stream(self) -> impl Stream<Item = Result<Change<NodeId, Measured>, Infallible>> {
        stream::unfold(self, |mut servers| async {
            loop {
                if let Some(change) = servers.changes.pop_front() {
                    return Some((Ok(change), servers));
                }
                let update = servers.events.next().await?;
                servers.apply(&update);
            }
        })
    }

    fn apply(&mut self, update: &Update) {
        match update {
            // A snapshot arrives at the start and after a lag. Servers missing from it are gone.
            Update::Snapshot(members) => {
                let listed = |id: &&NodeId| members.iter().any(|member| member.id() == **id);
                let gone: Vec<_> = self.known.keys().filter(|id| !listed(id)).copied().collect();
                for id in gone {
                    self.remove(id);
                }
                for member in members {
                    self.update_server(member);
                }
            }
            Update::Event(Event::Member(MemberEvent::Forgotten { id })) => self.remove(*id),
            Update::Event(Event::Member(event)) => {
                if let Some(member) = event.member() {
                    self.update_server(member);
                }
            }
            _ => {}
        }
    }

    /// Adds, replaces or removes the server of a member.
    fn update_server(&mut self, member: &Member) {
        let service = member.tag(SERVICE).and_then(|address| address.parse().ok());
        let is_serving = member.status().is_live() && member.status() != Status::Leaving;
        match service {
            Some(address) if is_serving => {
                let previous = self.known.insert(member.id(), address);
                if previous != Some(address) {
                    let server =
                        PendingRequests::new(Server(address), CompleteOnResponse::default());
                    self.changes.push_back(Change::Insert(member.id(), server));
                }
            }
            _ => self.remove(member.id()),
        }
    }

    fn remove(&mut self, id: NodeId) {
        if self.known.remove(&id).is_some() {
            self.changes.push_back(Change::Remove(id));
        }
    }
}

/// Starts a server that responds with its name, and a node that advertises its address.
async fn serve(name: &'static str, seeds: &[SocketAddr]) -> Result<Gossip, BoxError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let service = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut call, _)) = listener.accept().await {
            let _ = call.write_all(name.as_bytes()).await; // the client may have disconnected
        }
    });
    let node =
        gossip_tokio::bind("127.0.0.1:0").cluster("tower").tags([(SERVICE, service.to_string())]);
    Ok(node.seeds(seeds).start().await?)
}

/// Makes a number of calls, and returns how many each server handled.
async fn call<S>(servers: &mut S, calls: usize) -> Result<BTreeMap<String, usize>, BoxError>
where
    S: Service<(), Response = String, Error = BoxError>,
{
    let mut answered = BTreeMap::new();
    for _ in 0..calls {
        let name = servers.ready().await?.call(()).await?;
        *answered.entry(name).or_default() += 1;
    }
    Ok(answered)
}

/// Calls three servers, then the two that remain. Returns both sets of counts.
async fn balance() -> Result<[BTreeMap<String, usize>; 2], BoxError> {
    let first = serve("first", &[]).await?;
    let seeds = [first.local_addr()];
    let _second = serve("second", &seeds).await?;
    let third = serve("third", &seeds).await?;
    let client = gossip_tokio::bind("127.0.0.1:0").cluster("tower").seeds(seeds).start().await?;
    client.until(|node| node.live_peer_count() == 3).await;

    let mut servers = Balance::new(Servers::discover(client.events()));
    let of_three = call(&mut servers, 100).await?;
    third.leave().await;
    let left = third.id();
    client
        .until(move |node| node.member(&left).is_none_or(|member| !member.status().is_live()))
        .await;
    let of_two = call(&mut servers, 100).await?;
    Ok([of_three, of_two])
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    for answered in balance().await? {
        println!("{answered:?}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn calls_go_only_to_live_servers() {
        let [of_three, of_two] = balance().await.unwrap();
        assert!(of_three.keys().eq(["first", "second", "third"]), "{of_three:?}");
        assert!(of_two.keys().eq(["first", "second"]), "{of_two:?}");
    }
}
