//! One connection, with the frame to write and the frame that arrives.

use std::io::{self, ErrorKind, Read, Write};

use gossip_driver::adapter::Closed;
use gossip_driver::adapter::frame::{Incoming, Outgoing};
use mio::Registry;
use mio::net::TcpStream;

pub(crate) struct Stream {
    socket: TcpStream,
    outgoing: Option<Outgoing>,
    incoming: Incoming,
}

impl Stream {
    /// Takes a connection on which a frame of at most `max` bytes will arrive.
    pub(crate) fn new(socket: TcpStream, max: usize) -> Self {
        Self { socket, outgoing: None, incoming: Incoming::new(max) }
    }

    pub(crate) fn deregister(&mut self, registry: &Registry) {
        // The socket is closed next, which has the same effect.
        let _ = registry.deregister(&mut self.socket);
    }

    /// Returns the result of `connect`, or `None` while it is in progress.
    pub(crate) fn connect_result(&self) -> Option<io::Result<()>> {
        match self.socket.take_error() {
            Ok(None) => self.socket.peer_addr().is_ok().then_some(Ok(())),
            Ok(Some(error)) | Err(error) => Some(Err(error)),
        }
    }

    pub(crate) fn is_sending(&self) -> bool {
        self.outgoing.is_some()
    }

    pub(crate) fn send(&mut self, frame: Vec<u8>) {
        self.outgoing = Some(Outgoing::new(frame));
    }

    /// Writes as much as the socket takes. Calls `on_progress` with the number of bytes of each step. Returns
    /// whether that was all.
    pub(crate) fn write(
        &mut self,
        on_progress: impl Fn(usize) -> Result<(), Closed>,
    ) -> io::Result<bool> {
        let Some(outgoing) = &mut self.outgoing else { return Ok(true) };
        if !outgoing.rest().is_empty() {
            self.socket.set_nodelay(true)?;
        }
        while !outgoing.rest().is_empty() {
            match self.socket.write(outgoing.rest()) {
                Ok(written) => {
                    outgoing.advance(written)?;
                    on_progress(written)?;
                }
                Err(error) => match error.kind() {
                    ErrorKind::WouldBlock => return Ok(false),
                    ErrorKind::Interrupted => {}
                    _ => return Err(error),
                },
            }
        }
        Ok(true)
    }

    /// Reads all available bytes. Calls `on_progress` with the number of bytes of each step, and the frame so
    /// far. Returns the frame once it is complete.
    pub(crate) fn read(
        &mut self,
        on_progress: impl Fn(usize, &[u8]) -> Result<(), Closed>,
    ) -> io::Result<Option<Vec<u8>>> {
        loop {
            match self.socket.read(self.incoming.space()) {
                Ok(read) => {
                    self.incoming.advance(read)?;
                    on_progress(read, self.incoming.frame())?;
                    if let Some(frame) = self.incoming.take() {
                        return Ok(Some(frame));
                    }
                }
                Err(error) => match error.kind() {
                    ErrorKind::WouldBlock => return Ok(None),
                    ErrorKind::Interrupted => {}
                    _ => return Err(error),
                },
            }
        }
    }
}
