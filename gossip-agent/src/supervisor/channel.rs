//! The socket between the owner of a job and its watchdog. It carries the command's standard streams, and then lines of
//! JSON.

use std::io::{self, BufRead, BufReader, ErrorKind, IoSlice, IoSliceMut, Write};
use std::mem::{self, MaybeUninit};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::cmsg_space;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::Interest;

use super::protocol::Start;

/// One end of the socket.
pub(super) struct Channel {
    /// Used only to wait for input.
    socket: tokio::net::UnixStream,
    /// Bypasses the runtime, whose readiness is stale after this process was suspended.
    reader: BufReader<UnixStream>,
    /// The start of an incomplete message.
    line: Vec<u8>,
}

impl Channel {
    /// Opens the owner's end. It blocks only for a command that exceeds the socket's buffer.
    pub(super) fn connect(
        socket: UnixStream,
        stdio: [BorrowedFd<'_>; 3],
        start: &Start,
    ) -> io::Result<Self> {
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(3))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&stdio));
        sendmsg(&socket, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
        write_line(&socket, start)?;
        Self::new(socket)
    }

    /// Opens the watchdog's end, and returns it with the command's standard streams.
    pub(super) fn accept(socket: UnixStream) -> io::Result<(Self, [OwnedFd; 3])> {
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(3))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        recvmsg(&socket, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::empty())?;
        let Some(RecvAncillaryMessage::ScmRights(stdio)) = control.drain().next() else {
            return Err(ErrorKind::InvalidData.into());
        };
        let stdio: [OwnedFd; 3] =
            Vec::from_iter(stdio).try_into().or(Err(ErrorKind::InvalidData))?;
        // macOS has no MSG_CMSG_CLOEXEC.
        stdio.iter().try_for_each(|stream| fcntl_setfd(stream, FdFlags::CLOEXEC))?;
        Ok((Self::new(socket)?, stdio))
    }

    fn new(socket: UnixStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let reader = BufReader::new(socket.try_clone()?);
        let socket = tokio::net::UnixStream::from_std(socket)?;
        Ok(Self { socket, reader, line: Vec::new() })
    }

    /// Sends a message. Fails if the peer has exited, or stopped reading long ago.
    pub(super) fn send(&self, message: &impl Serialize) -> io::Result<()> {
        write_line(self.reader.get_ref(), message)
    }

    /// Returns the next message if it has arrived. Fails once the peer has closed its end.
    pub(super) fn try_recv<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        match self.reader.read_until(b'\n', &mut self.line) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(_) => Ok(Some(serde_json::from_slice(&mem::take(&mut self.line))?)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn recv<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        loop {
            match self.try_recv()? {
                Some(message) => return Ok(message),
                None => self.readable().await,
            }
        }
    }

    /// Waits for more input after [`Self::try_recv`] has returned `None`.
    pub(super) async fn readable(&self) {
        if self.socket.readable().await.is_ok() {
            // This clears the readiness.
            let _ =
                self.socket.try_io::<()>(Interest::READABLE, || Err(ErrorKind::WouldBlock.into()));
        }
    }
}

fn write_line(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    socket.write_all(&line)
}
