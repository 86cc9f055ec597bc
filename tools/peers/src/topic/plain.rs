//! The yardstick: a loop that sends each message to each subscriber, and repeats nothing.

use std::io;
use std::net::SocketAddr;

use tokio::net::UdpSocket;

use super::run::{Inbox, Publisher, Subscribers, Task};
use crate::Error;

/// Number of messages after which a subscriber sends a receipt.
const RECEIPT: usize = 32;

/// Number of messages that a subscriber may be behind: as many fit into its socket.
const WINDOW: usize = 2 * RECEIPT;

pub(super) struct Loop {
    socket: UdpSocket,
    /// Each subscriber, and the number of messages that it has acknowledged.
    subscribers: Vec<(SocketAddr, usize)>,
    sent: usize,
}

pub(super) async fn start(task: Task, subscribers: &mut Subscribers) -> Result<Loop, Error> {
    let bind = || UdpSocket::bind("127.0.0.1:0");
    let mut publisher = Loop { socket: bind().await?, subscribers: Vec::new(), sent: 0 };
    for _ in 0..task.subscribers {
        let socket = bind().await?;
        publisher.subscribers.push((socket.local_addr()?, 0));
        subscribers.spawn(subscribe(task, socket));
    }
    Ok(publisher)
}

async fn subscribe(task: Task, socket: UdpSocket) -> io::Result<()> {
    let (mut inbox, mut buffer) = (Inbox::new(task), vec![0; task.payload]);
    while !inbox.is_complete() {
        let (len, from) = socket.recv_from(&mut buffer).await?;
        inbox.read(&buffer[..len])?;
        if inbox.count().is_multiple_of(RECEIPT) {
            socket.send_to(&[0], from).await?;
        }
    }
    Ok(())
}

impl Publisher for Loop {
    async fn publish(&mut self, payload: &[u8]) -> io::Result<()> {
        while self.subscribers.iter().any(|(_, acknowledged)| self.sent >= acknowledged + WINDOW) {
            let (_, from) = self.socket.recv_from(&mut [0]).await?;
            let sender = self.subscribers.iter_mut().filter(|(address, _)| *address == from);
            sender.for_each(|(_, acknowledged)| *acknowledged += RECEIPT);
        }
        for (address, _) in &self.subscribers {
            self.socket.send_to(payload, address).await?;
        }
        self.sent += 1;
        Ok(())
    }
}
