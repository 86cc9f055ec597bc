//! Nodes of iroh-gossip: its state machine, with TCP in place of QUIC.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use iroh_gossip::proto::{
    Command, Config, Event, InEvent, Message, OutEvent, PeerData, Scope, State, Timer,
};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout_at};

use super::run::{Inbox, Publisher, Subscribers, Task};
use crate::Error;
use crate::broadcast::TOPIC;

/// Number of messages that the subscribers may be behind, on average. Iroh-gossip has no flow control of its own.
const WINDOW: usize = 128;

/// Bytes that a node reads from a connection at once.
const BUFFER: usize = 64 << 10;

/// The sender of a node's inputs.
type Inputs = UnboundedSender<InEvent<u32>>;

pub(super) struct Cluster {
    publisher: Inputs,
    /// Permits for deliveries in flight. Each message takes `deliveries` of them.
    room: Arc<Semaphore>,
    deliveries: u32,
}

/// Starts the nodes, which join through the publisher.
pub(super) async fn start(task: Task, subscribers: &mut Subscribers) -> Result<Cluster, Error> {
    let mut listeners = Vec::new();
    for _ in 0..=task.subscribers {
        listeners.push(TcpListener::bind("127.0.0.1:0").await?);
    }
    let addresses = listeners.iter().map(TcpListener::local_addr).collect::<Result<Arc<_>, _>>()?;
    let room = Arc::new(Semaphore::new(WINDOW * task.subscribers));
    let mut nodes = Vec::new();
    for (number, listener) in (0..).zip(listeners) {
        let (inputs, queue) = unbounded_channel();
        let (application, messages) = unbounded_channel();
        let rng = SmallRng::seed_from_u64(number.into());
        let state = State::new(number, PeerData::default(), Config::default(), rng);
        let addresses = Arc::clone(&addresses);
        let links = HashMap::new();
        let node =
            Node { state, addresses, links, timers: BTreeMap::new(), scheduled: 0, application };
        tokio::spawn(node.run(queue));
        tokio::spawn(accept(listener, inputs.clone()));
        inputs.send(InEvent::Command(TOPIC, Command::Join((0..number.min(1)).collect())))?;
        if number > 0 {
            subscribers.spawn(subscribe(task, messages, Arc::clone(&room)));
        }
        nodes.push(inputs);
        // Joins that cross each other can leave a node without neighbours.
        sleep(std::time::Duration::from_millis(10)).await;
    }
    Ok(Cluster { publisher: nodes.swap_remove(0), room, deliveries: task.subscribers as u32 })
}

async fn subscribe(
    task: Task,
    mut messages: UnboundedReceiver<Bytes>,
    room: Arc<Semaphore>,
) -> io::Result<()> {
    let mut inbox = Inbox::new(task);
    while !inbox.is_complete() {
        inbox.read(&messages.recv().await.ok_or(io::ErrorKind::BrokenPipe)?)?;
        room.add_permits(1);
    }
    Ok(())
}

impl Publisher for Cluster {
    async fn publish(&mut self, payload: &[u8]) -> io::Result<()> {
        self.room.acquire_many(self.deliveries).await.map_err(io::Error::other)?.forget();
        let broadcast = Command::Broadcast(payload.to_vec().into(), Scope::Swarm);
        self.publisher.send(InEvent::Command(TOPIC, broadcast)).map_err(io::Error::other)
    }
}

struct Node {
    state: State<u32, SmallRng>,
    /// The addresses of all nodes, by their numbers.
    addresses: Arc<[SocketAddr]>,
    /// The connections on which this node writes, each with the frames that wait.
    links: HashMap<u32, (TcpStream, Vec<u8>)>,
    /// The timers, by their time and their number.
    timers: BTreeMap<(Instant, u64), Timer<u32>>,
    scheduled: u64,
    application: UnboundedSender<Bytes>,
}

impl Node {
    /// Handles all inputs that wait, and then writes once to each peer.
    async fn run(mut self, mut queue: UnboundedReceiver<InEvent<u32>>) -> io::Result<()> {
        let mut inputs = Vec::new();
        let mut outputs = Vec::new();
        loop {
            let receiving = queue.recv_many(&mut inputs, usize::MAX);
            let received = match self.timers.first_key_value() {
                Some((&(at, _), _)) => timeout_at(at, receiving).await.ok(),
                None => Some(receiving.await),
            };
            if received == Some(0) {
                return Ok(());
            }
            let now = Instant::now();
            while let Some(due) = self.timers.first_entry().filter(|first| first.key().0 <= now) {
                inputs.push(InEvent::TimerExpired(due.remove()));
            }
            for input in inputs.drain(..) {
                outputs.extend(self.state.handle(input, now, None));
            }
            for output in outputs.drain(..) {
                self.handle(output).await?;
            }
            for (stream, frames) in self.links.values_mut() {
                stream.write_all(frames).await?;
                frames.clear();
            }
        }
    }

    /// Does what the state machine asks for. A channel is closed only after the round.
    async fn handle(&mut self, output: OutEvent<u32>) -> io::Result<()> {
        match output {
            OutEvent::SendMessage(to, message) => {
                let frames = self.frames(to).await?;
                frames.extend((message.size().map_err(io::Error::other)? as u32).to_be_bytes());
                postcard::to_extend(&message, frames).map_err(io::Error::other)?;
            }
            OutEvent::EmitEvent(_, Event::Received(message)) => {
                drop(self.application.send(message.content));
            }
            OutEvent::ScheduleTimer(after, timer) => {
                self.scheduled += 1;
                self.timers.insert((Instant::now() + after, self.scheduled), timer);
            }
            OutEvent::EmitEvent(..) | OutEvent::DisconnectPeer(_) | OutEvent::PeerData(..) => {}
        }
        Ok(())
    }

    /// Returns the frames that wait for a peer. A new connection begins with the number of this node.
    async fn frames(&mut self, to: u32) -> io::Result<&mut Vec<u8>> {
        let (_, frames) = match self.links.entry(to) {
            Entry::Occupied(link) => link.into_mut(),
            Entry::Vacant(link) => {
                let stream = TcpStream::connect(self.addresses[to as usize]).await?;
                stream.set_nodelay(true)?;
                link.insert((stream, self.state.me().to_be_bytes().into()))
            }
        };
        Ok(frames)
    }
}

async fn accept(listener: TcpListener, inputs: Inputs) -> io::Result<()> {
    loop {
        tokio::spawn(read(listener.accept().await?.0, inputs.clone()));
    }
}

async fn read(stream: TcpStream, inputs: Inputs) -> io::Result<()> {
    let mut stream = BufReader::with_capacity(BUFFER, stream);
    let mut frame = Vec::new();
    let from = stream.read_u32().await?;
    loop {
        frame.resize(stream.read_u32().await? as usize, 0);
        stream.read_exact(&mut frame).await?;
        let message: Message<u32> = postcard::from_bytes(&frame).map_err(io::Error::other)?;
        inputs.send(InEvent::RecvMessage(from, message)).map_err(io::Error::other)?;
    }
}
