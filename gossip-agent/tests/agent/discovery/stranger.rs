//! A host on the LAN that listens to mDNS and sends answers of its own.

use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};

use domain::base::iana::Rtype;
use domain::base::{Message, MessageBuilder, Name};
use domain::rdata::{A, Ptr, Srv};
use rustix::io::retry_on_intr;
use rustix::net::{RecvFlags, recv};

use super::lan::Host;
use crate::running::TIMEOUT;

const GROUP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(224, 0, 0, 251), 5353);

/// The TTL of forged records, which outlasts every test.
const TTL: u32 = 3_600;

pub(super) struct Stranger(UdpSocket);

impl Stranger {
    /// Joins the mDNS group on a host with one LAN interface.
    pub(super) fn new(host: &Host, interface: &str) -> Self {
        host.run(&format!("ip route add 224.0.0.0/4 dev {interface}"));
        let socket = host.enter(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, GROUP.port())).unwrap());
        socket.join_multicast_v4(GROUP.ip(), &Ipv4Addr::UNSPECIFIED).unwrap();
        socket.set_multicast_loop_v4(false).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(socket)
    }

    /// Waits for the next message.
    fn receive(&self) -> Message<Vec<u8>> {
        let mut buffer = [0; 9_000];
        // The kernel never restarts a call on a socket with a timeout, and other tests cause SIGCHLD.
        let receive = || recv(&self.0, &mut buffer, RecvFlags::empty());
        let (len, _) = retry_on_intr(receive).expect("an mDNS message");
        Message::from_octets(buffer[..len].to_vec()).unwrap()
    }

    /// Waits for a search, and returns the name that it asks for.
    pub(super) fn next_query(&self) -> String {
        loop {
            let question =
                self.receive().first_question().map(|it| (it.qtype(), it.qname().to_string()));
            if let Some((Rtype::PTR, name)) = question {
                return name;
            }
        }
    }

    /// Waits for an announcement or an answer, and returns its TTL in seconds.
    pub(super) fn next_ttl(&self) -> u32 {
        loop {
            let message = self.receive();
            if message.header().qr() {
                return message.answer().unwrap().next().unwrap().unwrap().ttl().as_secs();
            }
        }
    }

    pub(super) fn has_heard_nothing(&self) -> bool {
        self.0.set_nonblocking(true).unwrap();
        self.0.peek(&mut [0]).is_err()
    }

    /// Claims that an instance of the queried service is at `address`.
    pub(super) fn answer(&self, query: &str, instance: u32, address: SocketAddrV4) {
        self.answer_with(query, instance, address.port(), &[*address.ip()]);
    }

    /// Claims that an instance of the queried service listens on `port` at each of `ips`.
    pub(super) fn answer_with(&self, query: &str, instance: u32, port: u16, ips: &[Ipv4Addr]) {
        let name = |text: &str| Name::vec_from_str(text).unwrap();
        let service = name(&format!("x{instance}._gossip._udp.local"));
        let host = name(&format!("x{instance}.local"));
        let mut message = MessageBuilder::new_vec().answer();
        message.header_mut().set_qr(true);
        message.push((name(query), TTL, Ptr::new(&service))).unwrap();
        message.push((&service, TTL, Srv::new(0, 0, port, &host))).unwrap();
        for ip in ips {
            message.push((&host, TTL, A::new(*ip))).unwrap();
        }
        self.0.send_to(message.as_slice(), GROUP).unwrap();
    }

    /// Sends 200 address records that nobody has asked for.
    pub(super) fn flood(&self, round: u32) {
        let mut message = MessageBuilder::new_vec().answer();
        message.header_mut().set_qr(true);
        for host in 0..200 {
            let host = Name::vec_from_str(&format!("x{round}-{host}.local")).unwrap();
            message.push((host, TTL, A::new(Ipv4Addr::LOCALHOST))).unwrap();
        }
        self.0.send_to(message.as_slice(), GROUP).unwrap();
    }
}
