//! Reads and writes frames on the connections of any runtime.

use std::future::poll_fn;
use std::io;
use std::ops::Range;
use std::task::{Context, Poll, ready};

use futures_lite::future::poll_once;

use crate::connections::frame::{Incoming, Trailer, wrap};

/// Size of the read buffer. A smaller frame takes one read, together with its prefix and trailer.
const BUFFER_LEN: usize = 8 << 10;

/// A runtime's non-blocking byte stream, on which this crate makes or serves requests.
///
/// The `poll` methods behave like those of `AsyncRead` and `AsyncWrite`.
pub trait Connection {
    /// Reads into `buf`, and returns the number of bytes, or 0 at the end of the stream.
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>>;

    /// Writes a prefix of `buf`, and returns its length.
    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>>;

    /// Sends buffered bytes. The default does nothing.
    fn poll_flush(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Ends a stream that would discard its last bytes if it were only dropped. The default does nothing.
    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Returns whether the connection may carry another request. The default is `true`.
    fn is_reusable(&self) -> bool {
        true
    }
}

/// A connection with a read buffer.
pub(crate) struct Buffered<C> {
    pub(crate) connection: C,
    buffer: Vec<u8>,
    unread: Range<usize>,
}

impl<C: Connection> Buffered<C> {
    /// Wraps a connection from which `start` has already been read.
    pub(crate) fn new(connection: C, start: &[u8]) -> Self {
        let mut buffer = vec![0; BUFFER_LEN.max(start.len())];
        buffer[..start.len()].copy_from_slice(start);
        Self { connection, buffer, unread: 0..start.len() }
    }

    /// Waits for input. Returns `false` if the connection has ended or failed.
    pub(crate) async fn has_input(&mut self) -> bool {
        poll_fn(|cx| self.poll_fill(cx)).await.is_ok() && !self.unread.is_empty()
    }

    /// Takes the next byte if it has already arrived.
    pub(crate) async fn try_read_byte(&mut self) -> Option<u8> {
        poll_once(self.has_input()).await;
        self.unread.next().map(|index| self.buffer[index])
    }

    /// Reads a part of a frame, and returns its length.
    pub(crate) async fn read_part(&mut self, incoming: &mut Incoming) -> io::Result<usize> {
        let read = poll_fn(|cx| self.poll_read(cx, incoming.space())).await?;
        incoming.advance(read)?;
        Ok(read)
    }

    /// Writes a frame and its trailer. Calls `on_progress` after each part.
    pub(crate) async fn write(
        &mut self,
        mut frame: Vec<u8>,
        trailer: Option<Trailer>,
        on_progress: impl Fn(),
    ) -> io::Result<()> {
        wrap(&mut frame);
        frame.extend(trailer.map(|trailer| trailer as u8));
        let mut rest = &frame[..];
        while !rest.is_empty() {
            let written = poll_fn(|cx| self.connection.poll_write(cx, rest)).await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            rest = &rest[written..];
            on_progress();
        }
        poll_fn(|cx| self.connection.poll_flush(cx)).await
    }

    /// Reads a frame of at most `max` bytes.
    pub(crate) async fn read(&mut self, max: usize) -> io::Result<Vec<u8>> {
        let mut incoming = Incoming::new(max);
        loop {
            self.read_part(&mut incoming).await?;
            if let Some(frame) = incoming.take() {
                return Ok(frame);
            }
        }
    }

    pub(crate) async fn shutdown(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.connection.poll_shutdown(cx)).await
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        if self.unread.is_empty() && buf.len() >= BUFFER_LEN {
            return self.connection.poll_read(cx, buf);
        }
        ready!(self.poll_fill(cx))?;
        let len = self.unread.len().min(buf.len());
        buf[..len].copy_from_slice(&self.buffer[self.unread.start..][..len]);
        self.unread.start += len;
        Poll::Ready(Ok(len))
    }

    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread = 0..ready!(self.connection.poll_read(cx, &mut self.buffer))?;
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use futures_lite::future::block_on;

    use super::*;

    /// A connection that takes one byte at a time, until the slice is full.
    struct Narrow<'a>(&'a mut [u8]);

    impl Connection for Narrow<'_> {
        fn poll_read(&mut self, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }

        fn poll_write(&mut self, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(self.0.write(&buf[..1]))
        }
    }

    #[test]
    fn write_continues_until_the_connection_takes_nothing() {
        let mut stream = [0; 10];
        let mut io = Buffered::new(Narrow(&mut stream), &[]);
        block_on(io.write(b"frame".to_vec(), Some(Trailer::Busy), || ())).unwrap();
        let error = block_on(io.write(Vec::new(), None, || ())).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WriteZero);
        assert_eq!(&stream, b"\0\0\0\x05frame\x02");
    }
}
