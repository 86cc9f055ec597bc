//! The fallback for systems that need one system call per datagram.

use std::io;

use socket2::Socket;

use super::RecvMeta;
use crate::sockets::batch::{Batch, Segments};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offload(());

impl Offload {
    pub(crate) fn enable(_: &Socket) -> Self {
        Self(())
    }

    pub(crate) fn send(self, _: &Socket, _: &Batch) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn send_one(self, socket: &Socket, datagram: Segments<'_>) -> io::Result<usize> {
        socket.send_to(datagram.bytes, &datagram.to.into()).map(|_| 1)
    }

    pub(crate) fn receive(self, _: &Socket, _: &mut [u8]) -> Option<io::Result<RecvMeta>> {
        None
    }
}
