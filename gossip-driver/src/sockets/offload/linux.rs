//! The system calls with which Linux moves many datagrams at once: `sendmmsg(2)`, and `UDP_SEGMENT` and `UDP_GRO` of
//! `udp(7)` for GSO and GRO.

use std::cell::RefCell;
use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::AsRawFd;

use nix::cmsg_space;
use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::sockopt::{UdpGroSegment, UdpGsoSegment};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, getsockopt,
    recvmsg, sendmmsg, sendmsg, setsockopt,
};
use smallvec::SmallVec;
use socket2::Socket;

use super::RecvMeta;
use super::pktinfo::{self, PacketInfo};
use crate::sockets::batch::{Batch, MAX_BATCH, Segments};
use crate::sockets::interfaces::socket_address;

/// Number of groups of segments that one `sendmmsg` takes.
const MAX_MESSAGES: usize = 16;

type Headers = MultiHeaders<SockaddrStorage>;

thread_local! {
    /// The headers for each set of control messages, whose room must fit exactly: by the kind of source, then without
    /// and with a segment size. They hold pointers, so they cannot move to another thread with a task.
    static HEADERS: RefCell<[[Headers; 2]; 3]> = RefCell::new(
        [
            [None, Some(cmsg_space!(u16))],
            [Some(cmsg_space!(in_pktinfo)), Some(cmsg_space!(in_pktinfo, u16))],
            [Some(cmsg_space!(in6_pktinfo)), Some(cmsg_space!(in6_pktinfo, u16))],
        ]
        .map(|rooms| rooms.map(|room| Headers::preallocate(MAX_MESSAGES, room))),
    );
}

/// Room for the segment size and for both kinds of local address, aligned as `cmsg(3)` demands.
#[repr(align(8))]
struct Control([u8; 128]);

/// The offloads that the kernel supports for a socket.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offload {
    /// Whether it has GSO. Before Linux 4.18 it would send all segments as one datagram.
    has_gso: bool,
    /// Whether it has GRO, so that segments arrive in one buffer.
    has_gro: bool,
    /// Whether it reports the local address of each datagram.
    has_pktinfo: bool,
}

impl Offload {
    pub(crate) fn enable(socket: &Socket) -> Self {
        Self {
            has_gso: getsockopt(socket, UdpGsoSegment).is_ok(),
            has_gro: setsockopt(socket, UdpGroSegment, &true).is_ok(),
            has_pktinfo: pktinfo::enable(socket),
        }
    }

    /// Sends the first datagrams of a batch with one call. Returns their number.
    ///
    /// It takes the first groups that share segment size and source, because `nix` gives all of them the same control
    /// messages.
    pub(crate) fn send(self, socket: &Socket, batch: &Batch) -> io::Result<usize> {
        let segment_size = |group: &Segments<'_>| (group.count > 1).then_some(group.size as u16);
        let mut segments = batch.segments(if self.has_gso { MAX_BATCH } else { 1 }).peekable();
        let (size, from) =
            segments.peek().map_or((None, None), |first| (segment_size(first), first.from));
        let mut slices = [[IoSlice::new(&[])]; MAX_MESSAGES];
        let mut addresses = [None; MAX_MESSAGES];
        let mut counts = [0; MAX_MESSAGES];
        let mut len = 0;
        for group in segments
            .take_while(|group| segment_size(group) == size && group.from == from)
            .take(MAX_MESSAGES)
        {
            slices[len] = [IoSlice::new(group.bytes)];
            addresses[len] = Some(SockaddrStorage::from(group.to));
            counts[len] = group.count;
            len += 1;
        }
        let info = from.map(PacketInfo::new);
        let mut control = SmallVec::<_, 2>::new();
        control.extend(info.as_ref().map(PacketInfo::message));
        control.extend(size.as_ref().map(ControlMessage::UdpGsoSegments));
        let sent = HEADERS.with_borrow_mut(|[plain, v4, v6]| {
            let [single, segmented] = match info {
                None => plain,
                Some(PacketInfo::V4(_)) => v4,
                Some(PacketInfo::V6(_)) => v6,
            };
            let fd = socket.as_raw_fd();
            let headers = if size.is_some() { segmented } else { single };
            let slices = &slices[..len];
            let addresses = &addresses[..len];
            sendmmsg(fd, headers, slices, addresses, control.as_slice(), MsgFlags::empty())
                .map(Iterator::count)
        })?;
        Ok(counts[..sent].iter().sum())
    }

    /// Sends one datagram, with a call that works where batches are refused. Returns 1.
    pub(crate) fn send_one(self, socket: &Socket, datagram: Segments<'_>) -> io::Result<usize> {
        let Some(info) = datagram.from.map(PacketInfo::new) else {
            return socket.send_to(datagram.bytes, &datagram.to.into()).map(|_| 1);
        };
        let slices = [IoSlice::new(datagram.bytes)];
        let to = SockaddrStorage::from(datagram.to);
        sendmsg(socket.as_raw_fd(), &slices, &[info.message()], MsgFlags::empty(), Some(&to))?;
        Ok(1)
    }

    /// Reads a datagram or a buffer of GRO segments. Returns `None` if an ordinary call does as well.
    pub(crate) fn receive(self, socket: &Socket, buf: &mut [u8]) -> Option<io::Result<RecvMeta>> {
        (self.has_gro || self.has_pktinfo).then(|| receive(socket, buf))
    }
}

fn receive(socket: &Socket, buf: &mut [u8]) -> io::Result<RecvMeta> {
    let mut slices = [IoSliceMut::new(buf)];
    let mut control = Control([0; 128]);
    let fd = socket.as_raw_fd();
    let control = Some(&mut control.0[..]);
    let read = recvmsg::<SockaddrStorage>(fd, &mut slices, control, MsgFlags::empty())?;
    let mut size = None;
    let mut to = None;
    for message in read.cmsgs()? {
        match message {
            ControlMessageOwned::UdpGroSegments(bytes) => size = usize::try_from(bytes).ok(),
            other => to = to.or(pktinfo::destination(&other)),
        }
    }
    let from = read.address.as_ref().and_then(socket_address).ok_or(io::ErrorKind::InvalidData)?;
    Ok(RecvMeta { from, to, len: read.bytes, size: size.unwrap_or(read.bytes) })
}
