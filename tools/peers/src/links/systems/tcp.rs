//! The baseline: the publisher writes each payload to a TCP connection per subscriber.

use std::future;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{Endpoint, PEERS};
use crate::Error;
use crate::links::network::address;
use crate::links::{PAYLOAD, PUBLISHER};

pub(in crate::links) enum Tcp {
    Publisher { listener: TcpListener, subscribers: Vec<TcpStream> },
    Subscriber(TcpStream),
}

impl Endpoint for Tcp {
    async fn start(index: u8) -> Result<Self, Error> {
        if index == PUBLISHER {
            let listener = TcpListener::bind(address(PUBLISHER)).await?;
            Ok(Self::Publisher { listener, subscribers: Vec::new() })
        } else {
            Ok(Self::Subscriber(TcpStream::connect(address(PUBLISHER)).await?))
        }
    }

    async fn connected(&mut self) -> Result<(), Error> {
        if let Self::Publisher { listener, subscribers } = self {
            while subscribers.len() < PEERS {
                let (stream, _) = listener.accept().await?;
                stream.set_nodelay(true)?;
                subscribers.push(stream);
            }
        }
        Ok(())
    }

    async fn publish(&mut self, payload: &[u8]) -> Result<(), Error> {
        let Self::Publisher { subscribers, .. } = self else {
            return Err("a subscriber cannot publish".into());
        };
        // A write waits only for a full send buffer, which keeps the uplink busy meanwhile.
        for stream in subscribers {
            stream.write_all(payload).await?;
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Error> {
        let Self::Subscriber(stream) = self else { return future::pending().await };
        let mut payload = vec![0; PAYLOAD];
        stream.read_exact(&mut payload).await?;
        Ok(payload)
    }
}
