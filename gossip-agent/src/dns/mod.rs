//! The DNS server of an agent: the names of the live members of its cluster.

mod answer;
mod follow;
mod records;
#[cfg(test)]
mod tests;
mod zone;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::serve::Listener;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::answer::{Transport, answer};
use self::follow::follow;
use self::zone::Zone;
use crate::state::Agent;
use crate::util::lock;

/// The default port of the DNS server.
pub(crate) const PORT: u16 = 8600;

/// Maximum number of open connections. Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 128;

/// Maximum size of a query over UDP.
const MAX_QUERY_LEN: usize = 4_096;

/// Timeout for one query and its response over TCP.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A server with its sockets, which have the same port.
pub(crate) struct Server {
    udp: UdpSocket,
    tcp: TcpListener,
    zone: Arc<Mutex<Zone>>,
}

impl Server {
    /// Binds the sockets to the first available address.
    ///
    /// # Errors
    ///
    /// Fails if no address can be bound, or if the cluster name is not a valid DNS name.
    pub(crate) async fn open(addresses: &[SocketAddr], cluster: &str) -> io::Result<Self> {
        let zone = Zone::new(cluster)?;
        let (udp, tcp) = bind(addresses).await?;
        Ok(Self { udp, tcp, zone: Arc::new(Mutex::new(zone)) })
    }

    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.udp.local_addr()
    }

    /// Answers queries until the node has stopped.
    pub(crate) async fn serve(mut self, agent: Arc<Agent>) {
        tokio::select! {
            // The members are known before the first answer.
            biased;
            () = follow(&agent, &self.zone) => {}
            () = answer_datagrams(&self.udp, &self.zone) => {}
            () = accept(&mut self.tcp, &self.zone) => {}
        }
    }
}

/// Checks that the members of a cluster can have DNS names.
pub(crate) fn check(cluster: &str) -> io::Result<()> {
    Zone::new(cluster).map(drop)
}

/// Binds UDP and TCP to one port. With port 0, UDP may get a port that is taken in TCP; then it tries another.
async fn bind(addresses: &[SocketAddr]) -> io::Result<(UdpSocket, TcpListener)> {
    let mut tries = if addresses.iter().any(|address| address.port() == 0) { 16 } else { 1 };
    loop {
        let udp = UdpSocket::bind(addresses).await?;
        tries -= 1;
        match TcpListener::bind(udp.local_addr()?).await {
            Err(_) if tries > 0 => {}
            tcp => return Ok((udp, tcp?)),
        }
    }
}

async fn answer_datagrams(udp: &UdpSocket, zone: &Mutex<Zone>) {
    let Ok(server) = udp.local_addr() else { return };
    let mut query = [0; MAX_QUERY_LEN];
    loop {
        let Ok((len, client)) = udp.recv_from(&mut query).await else { continue };
        let transport = Transport::udp(client.ip(), server.ip());
        let answer = answer(&lock(zone), &query[..len], transport);
        if let Some(answer) = answer {
            // The client may have gone.
            let _ = udp.send_to(&answer, client).await;
        }
    }
}

async fn accept(tcp: &mut TcpListener, zone: &Arc<Mutex<Zone>>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            (stream, _) = Listener::accept(tcp), if connections.len() < MAX_CONNECTIONS => {
                connections.spawn(serve_connection(stream, Arc::clone(zone)));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Answers the queries on a connection in order, until the client disconnects or times out.
async fn serve_connection(mut stream: TcpStream, zone: Arc<Mutex<Zone>>) {
    while let Ok(Ok(())) = timeout(EXCHANGE_TIMEOUT, exchange(&mut stream, &zone)).await {}
}

async fn exchange(stream: &mut TcpStream, zone: &Mutex<Zone>) -> io::Result<()> {
    let mut query = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut query).await?;
    let answer = answer(&lock(zone), &query, Transport::Tcp);
    let answer = answer.ok_or(io::ErrorKind::InvalidData)?;
    let len = u16::try_from(answer.len()).map_err(io::Error::other)?;
    stream.write_all(&[&len.to_be_bytes()[..], &answer].concat()).await
}
