//! The system calls with which Linux moves many datagrams at once: `sendmmsg(2)`, and `UDP_SEGMENT` and `UDP_GRO` of
//! `udp(7)` for trains.

use std::cell::RefCell;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use nix::sys::socket::sockopt::{UdpGroSegment, UdpGsoSegment};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, getsockopt,
    recvmsg, sendmmsg, setsockopt,
};
use socket2::Socket;

use super::Arrival;
use crate::Engine;
use crate::sockets::batch::{Batch, Train};

/// Number of trains that one call takes.
const TRAINS: usize = 16;

thread_local! {
    /// The headers for single datagrams, and those for longer trains. They hold pointers, so they cannot move to another
    /// thread with a task.
    static HEADERS: RefCell<[MultiHeaders<SockaddrStorage>; 2]> = RefCell::new(
        [None, Some(nix::cmsg_space!(u16))].map(|room| MultiHeaders::preallocate(TRAINS, room)),
    );
}

/// Room for the size of the datagrams of a train, aligned as `cmsg(3)` demands.
#[repr(align(8))]
struct Control([u8; 32]);

/// What the system does for a socket.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offload {
    /// Whether it cuts the trains that leave. Before Linux 4.18 it would send each as one datagram.
    cuts: bool,
    /// Whether trains arrive in one piece.
    joins: bool,
}

impl Offload {
    pub(crate) fn enable(socket: &Socket) -> Self {
        Self {
            cuts: getsockopt(socket, UdpGsoSegment).is_ok(),
            joins: setsockopt(socket, UdpGroSegment, &true).is_ok(),
        }
    }

    /// Sends the first datagrams of a batch with one call. Returns their number.
    pub(crate) fn send(self, socket: &Socket, batch: &Batch) -> io::Result<usize> {
        send(socket, batch.trains(if self.cuts { Engine::BATCH } else { 1 }))
    }

    /// Reads a datagram or a whole train. Returns `None` if an ordinary call does as well.
    pub(crate) fn receive(self, socket: &Socket, buf: &mut [u8]) -> Option<io::Result<Arrival>> {
        self.joins.then(|| receive(socket, buf))
    }
}

/// Sends the first trains, as far as they are cut alike. Returns the number of datagrams that left.
fn send<'b>(socket: &Socket, trains: impl Iterator<Item = Train<'b>>) -> io::Result<usize> {
    let cut = |train: &Train<'_>| (train.count > 1).then_some(train.size as u16);
    let mut trains = trains.peekable();
    let size = trains.peek().and_then(cut);
    let (mut slices, mut addresses) = ([[IoSlice::new(&[])]; TRAINS], [None; TRAINS]);
    let (mut counts, mut len) = ([0; TRAINS], 0);
    for train in trains.take_while(|train| cut(train) == size).take(TRAINS) {
        slices[len] = [IoSlice::new(train.bytes)];
        addresses[len] = Some(SockaddrStorage::from(train.to));
        counts[len] = train.count;
        len += 1;
    }
    let control = size.as_ref().map(ControlMessage::UdpGsoSegments);
    let sent = HEADERS.with_borrow_mut(|headers| {
        let (fd, headers) = (socket.as_raw_fd(), &mut headers[usize::from(size.is_some())]);
        let (slices, addresses) = (&slices[..len], &addresses[..len]);
        sendmmsg(fd, headers, slices, addresses, control.as_slice(), MsgFlags::empty())
            .map(Iterator::count)
    })?;
    Ok(counts[..sent].iter().sum())
}

fn receive(socket: &Socket, buf: &mut [u8]) -> io::Result<Arrival> {
    let (mut slices, mut control) = ([IoSliceMut::new(buf)], Control([0; 32]));
    let (fd, control) = (socket.as_raw_fd(), Some(&mut control.0[..]));
    let read = recvmsg::<SockaddrStorage>(fd, &mut slices, control, MsgFlags::empty())?;
    let size = read.cmsgs()?.find_map(|message| match message {
        ControlMessageOwned::UdpGroSegments(size) => usize::try_from(size).ok(),
        _ => None,
    });
    let from = read.address.as_ref().and_then(ip).ok_or(io::ErrorKind::InvalidData)?;
    Ok(Arrival { from, len: read.bytes, size: size.unwrap_or(read.bytes) })
}

fn ip(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| (*address).into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| (*address).into()))
}
