//! The tasks of datagram streams: a writer for each address, and a reader for each accepted stream.

use std::io::{self, ErrorKind};

use gossip_driver::adapter::{Engine, Served};
use gossip_driver::streams::{ACK, Decoder, HELLO, Reader, STALL_TIMEOUT, Writer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::Transport;
use crate::requests::{Io, sleep_until};

/// The first byte of a TLS handshake.
pub(super) const TLS_HANDSHAKE: u8 = 0x16;

/// Writes the datagrams for one address, on one connection after the other.
pub(super) async fn write(transport: &impl Transport, writer: Writer) {
    let writing = async {
        while writer.dial(sleep_until).await {
            writer.disconnected(&write_connection(transport, &writer).await);
        }
    };
    tokio::select! {
        biased;
        () = writing => {}
        () = writer.removed() => {}
    }
}

async fn write_connection(transport: &impl Transport, writer: &Writer) -> io::Result<()> {
    let mut stream = unless_stalled(transport.connect_datagrams(writer.to())).await?;
    let mut chunk = Vec::new();
    loop {
        tokio::select! {
            // A closed connection must not take datagrams from the queue, and an ack comes before its deadline.
            biased;
            byte = stream.read_u8() => {
                writer.acknowledged(byte?)?;
                continue;
            }
            is_open = writer.next_chunk(&mut chunk, sleep_until) => if !is_open? { break },
        }
        let mut rest = chunk.as_slice();
        while !rest.is_empty() {
            if unless_stalled(stream.write_buf(&mut rest)).await? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        unless_stalled(stream.flush()).await?;
    }
    unless_stalled(stream.shutdown()).await
}

async fn unless_stalled<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(STALL_TIMEOUT, step).await?
}

/// Serves an accepted connection, which carries requests or is a datagram stream.
pub(super) async fn serve<T: Transport>(
    engine: &Engine,
    mut stream: T::Stream,
    served: Served,
) -> io::Result<()> {
    match while_admitted(&served, stream.read_u8()).await? {
        Some(HELLO) => read_datagrams(stream, served).await,
        Some(TLS_HANDSHAKE) => {
            Err(io::Error::new(ErrorKind::InvalidData, "the peer uses TLS, and this node does not"))
        }
        Some(first) if engine.config().requests.enabled => {
            // Boxed, so that datagram streams do not pay for its size.
            Box::pin(served.serve(Io::new(stream, T::is_reusable), &[first], sleep_until)).await
        }
        _ => Ok(()),
    }
}

/// Runs `step`. Returns `None` if the engine closes the connection first.
async fn while_admitted<T>(
    served: &Served,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<Option<T>> {
    tokio::select! {
        // Bytes that have arrived come before the deadline.
        biased;
        result = step => result.map(Some),
        _ = served.closed(sleep_until) => Ok(None),
    }
}

async fn read_datagrams(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    served: Served,
) -> io::Result<()> {
    let mut decoder = Decoder::default();
    let opening = read_first([HELLO].chain(&mut stream), &mut decoder, &served);
    let Some(reader) = while_admitted(&served, opening).await? else { return Ok(()) };
    drop(served);
    tokio::select! {
        biased;
        () = reader.closed(sleep_until) => Ok(()),
        result = read_rest(stream, decoder, &reader) => result,
    }
}

/// Reads a new stream until the node accepts one of its datagrams.
async fn read_first(
    mut stream: impl AsyncRead + Unpin,
    decoder: &mut Decoder,
    served: &Served,
) -> io::Result<Reader> {
    loop {
        let read = stream.read(decoder.space()).await?;
        if read == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        decoder.advance(read);
        served.received(read, &[])?;
        if let Some(reader) = served.handle_datagrams(decoder)? {
            return Ok(reader);
        }
    }
}

/// Reads a stream until its peer closes it.
async fn read_rest(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut decoder: Decoder,
    reader: &Reader,
) -> io::Result<()> {
    loop {
        if reader.handle_datagrams(&mut decoder)? {
            // A peer that has closed needs no ack, and its last datagrams are still to be read.
            let _ = unless_stalled(acknowledge(&mut stream)).await;
        }
        if decoder.is_full() {
            // A flood must not delay the acks, or the other streams.
            yield_now().await;
        }
        match stream.read(decoder.space()).await? {
            0 => return Ok(()),
            read => decoder.advance(read),
        }
    }
}

async fn acknowledge(stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    stream.write_u8(ACK).await?;
    stream.flush().await
}
