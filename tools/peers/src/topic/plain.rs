//! The baseline: a loop that sends each message to each subscriber and never retransmits.

use std::io;
use std::net::SocketAddr;

use tokio::net::UdpSocket;

use super::run::{Inbox, Publisher, Subscribers, Task};
use crate::Error;

/// Bytes after which a subscriber sends an ack. It may be two acks behind: that much fits into its socket.
const ACK_BYTES: usize = 32 << 10;

/// Returns the number of messages that one ack covers. A socket charges even a small datagram about a KiB.
fn per_ack(task: Task) -> usize {
    ACK_BYTES / task.payload.next_power_of_two().max(1 << 10)
}

pub(super) struct Loop {
    socket: UdpSocket,
    /// Each subscriber, and the number of messages that it has acknowledged.
    subscribers: Vec<(SocketAddr, usize)>,
    sent: usize,
    per_ack: usize,
}

pub(super) async fn start(task: Task, subscribers: &mut Subscribers) -> Result<Loop, Error> {
    let bind = || UdpSocket::bind("127.0.0.1:0");
    let mut publisher =
        Loop { socket: bind().await?, subscribers: Vec::new(), sent: 0, per_ack: per_ack(task) };
    for _ in 0..task.subscribers {
        let socket = bind().await?;
        publisher.subscribers.push((socket.local_addr()?, 0));
        subscribers.spawn(subscribe(task, socket));
    }
    Ok(publisher)
}

async fn subscribe(task: Task, socket: UdpSocket) -> io::Result<()> {
    let mut inbox = Inbox::new(task);
    let mut buffer = vec![0; task.payload];
    while !inbox.is_complete() {
        let (len, from) = socket.recv_from(&mut buffer).await?;
        inbox.read(&buffer[..len])?;
        if inbox.count().is_multiple_of(per_ack(task)) {
            socket.send_to(&[0], from).await?;
        }
    }
    Ok(())
}

impl Publisher for Loop {
    async fn publish(&mut self, payload: &[u8]) -> io::Result<()> {
        let window = 2 * self.per_ack;
        while self.subscribers.iter().any(|(_, acknowledged)| self.sent >= acknowledged + window) {
            let (_, from) = self.socket.recv_from(&mut [0]).await?;
            for (address, acknowledged) in &mut self.subscribers {
                if *address == from {
                    *acknowledged += self.per_ack;
                }
            }
        }
        for (address, _) in &self.subscribers {
            self.socket.send_to(payload, address).await?;
        }
        self.sent += 1;
        Ok(())
    }
}
