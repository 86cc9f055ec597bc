//! Access to the incoming connections and the stream pools, and sockets for outgoing connections.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::atomic::Ordering;
use std::time::Instant;

use gossip_core::{Address, Status};
use socket2::Socket;

use super::{Engine, State};
use crate::connections::admission::{Closed, ConnectionStats, Peers};
use crate::connections::incoming::Connections;
use crate::connections::streams::outbound::Outbound;
use crate::connections::streams::socket::limit_delay;
use crate::sockets::dial;
use crate::sockets::route::{leaves_host, prefers_advertised};
use crate::wait::{Notifier, until_with_timer};
use crate::warnings::filter::Side;
use crate::{Member, Warning};

/// `EMFILE` and `ENFILE`, which all Unix systems number alike, or `WSAEMFILE`.
const OUT_OF_FILES: &[i32] = if cfg!(windows) { &[10_024] } else { &[24, 23] };

impl Engine {
    /// Returns how long new connections should stay in the listen backlog, or `None` if the adapter may accept one now.
    ///
    /// Call this again when a served connection ends.
    #[must_use]
    pub fn waiting_until(&self) -> Option<Instant> {
        self.connections.lock().waiting_until(self.instant())
    }

    /// Waits until the adapter may accept a connection.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
    pub async fn accepting<S: Future>(&self, sleep: impl Fn(Instant) -> S) {
        let slot_freed = self.connections.lock().slot_freed.clone();
        until_with_timer(&slot_freed, sleep, || self.waiting_until().map_or(Break(()), Continue))
            .await;
    }

    /// Describes the transport's peers. Call this before accepting connections.
    pub fn set_peers(&self, peers: Peers) {
        self.connections.lock().admission.peers = peers;
    }

    pub(crate) fn connection_stats(&self) -> ConnectionStats {
        self.connections.lock().admission.stats
    }

    /// Frees the sockets and memory of dead members, whose hosts may never close their connections.
    pub(crate) fn close_connections_of_dead_members(&self) {
        let is_dead =
            |member: &Member| member.status() == Status::Dead && !member.is_presumed_dead();
        let mut dead: Vec<_> = self.connections.lock().members.iter().collect();
        self.read(|node| dead.retain(|(_, member)| node.member(member).is_none_or(is_dead)));
        for (id, _) in dead {
            self.with_connections(|connections, _| connections.close(id, Closed::MemberDead));
        }
    }

    /// Returns whether a peer advertises an address.
    pub(crate) fn is_member_address(&self, ip: IpAddr) -> bool {
        let State { node, addresses, .. } = &mut *self.shared.lock();
        addresses.contains(self.instant(), ip, node)
    }

    /// Changes the incoming connections. Once they are unlocked, wakes the affected tasks.
    pub(crate) fn with_connections<R>(
        &self,
        change: impl FnOnce(&mut Connections, Instant) -> R,
    ) -> R {
        let mut connections = self.connections.lock();
        let result = change(&mut connections, self.instant());
        let due = connections.take_due();
        drop(connections);
        due.iter().for_each(Notifier::notify);
        result
    }

    /// Returns an unconnected, non-blocking TCP socket that is tuned for a datagram stream to `to`.
    ///
    /// It is bound to the advertised address if the host has it, unless that
    /// [gets no answer](crate::streams#source-addresses).
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be created or configured, or if `to` is another machine and the node
    /// accepts plaintext without being [`insecure`](crate::Builder::insecure).
    pub fn stream_socket(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let uses_default = leaves_host(to) && self.with_outbound(|pool, _| pool.choose_source(to));
        let bound = self.local_addr().ip();
        let sources: &[_] = if uses_default { &[bound] } else { &[self.advertised().ip(), bound] };
        let socket = self.open_socket(sources, to)?;
        limit_delay(&socket);
        Ok(socket.into())
    }

    /// Returns an unconnected, non-blocking TCP socket with `TCP_NODELAY`, for requests to `to`.
    ///
    /// Peers recognise a member by its source address, so the socket is bound to the advertised address if the host has
    /// it, unless peers answer only another source. It follows [datagrams](crate::Datagrams#source-addresses) on UDP,
    /// and otherwise [streams](crate::streams#source-addresses).
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be created or configured, or if `to` is another machine and the node
    /// accepts plaintext without being [`insecure`](crate::Builder::insecure).
    pub fn request_socket(&self, to: SocketAddr) -> io::Result<TcpStream> {
        let advertised = self.advertised().ip();
        let bound = self.local_addr().ip();
        let sends_udp = self.shared.lock().local_address.sends_udp;
        let only_default_works = self.link.only_default_source_works.load(Ordering::Relaxed)
            || self.streams.outbound.lock().only_default_works();
        let sources: &[_] = if only_default_works && leaves_host(to) {
            &[bound]
        } else if !sends_udp || (bound.is_unspecified() && prefers_advertised(advertised, to)) {
            &[advertised, bound]
        } else {
            &[bound]
        };
        Ok(self.open_socket(sources, to)?.into())
    }

    /// Opens the socket for a dial. Unlike a datagram from loopback, a connection can reach another machine.
    fn open_socket(&self, sources: &[IpAddr], to: SocketAddr) -> io::Result<Socket> {
        let is_confined = self.shared.lock().local_address.plaintext.is_some();
        if is_confined && leaves_host(to) {
            let text = "this node started on loopback and accepted plaintext, so it dials no other machine: restart it \
                        with encryption required, or with `insecure`";
            return Err(io::Error::new(ErrorKind::PermissionDenied, text));
        }
        dial::open(sources, to)
    }

    /// Logs an error of the listener, and emits a [`Warning`] if the process is out of file descriptors.
    pub fn accept_failed(&self, error: &io::Error) {
        self.link.socket_error("accept", error);
        self.check_open_files(error);
    }

    /// Warns if an error shows that the process or the system is out of file descriptors.
    pub(crate) fn check_open_files(&self, error: &io::Error) {
        if error.raw_os_error().is_some_and(|code| OUT_OF_FILES.contains(&code)) {
            self.shared.update(|state, now| {
                let is_new = state.warning_filter.on_out_of_files(now);
                state.warnings.extend(is_new.then_some(Warning::TooManyOpenFiles));
            });
        }
    }

    /// Logs an error on an incoming connection.
    ///
    /// An [`InvalidData`](ErrorKind::InvalidData) error also emits a [`Warning`], because it indicates
    /// a bad certificate or hello, which retrying will not fix.
    pub fn connection_failed(&self, peer: SocketAddr, error: &io::Error) {
        self.stream_failed(Side::Accepted, peer, error);
    }

    pub(crate) fn stream_failed(&self, side: Side, peer: SocketAddr, error: &io::Error) {
        self.link.socket_error("stream", &format_args!("{peer}: {error}"));
        self.check_open_files(error);
        if error.kind() == ErrorKind::InvalidData {
            self.warn_of_connection(side, peer, error.to_string());
        }
    }

    pub(crate) fn warn_of_connection(&self, side: Side, peer: SocketAddr, reason: String) {
        self.shared.update(|state, now| {
            let warning =
                state.warning_filter.on_connection_refused(now, side, peer.canonical(), reason);
            state.warnings.extend(warning);
        });
    }

    pub(crate) fn advertised(&self) -> SocketAddr {
        self.read(|node| *node.local().address())
    }

    /// Changes the pool of outgoing streams. Once that is unlocked, wakes their writers.
    pub(crate) fn with_outbound<R>(&self, f: impl FnOnce(&mut Outbound, Instant) -> R) -> R {
        let now = self.instant();
        let mut pool = self.streams.outbound.lock();
        let result = f(&mut pool, now);
        let due = std::mem::take(&mut pool.due);
        drop(pool);
        due.iter().for_each(Notifier::notify);
        result
    }
}
