//! Fake peers, which send or receive datagrams over the transport of the adapter under test.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};

use gossip_driver::streams::{ACK, Decoder, write_datagram, write_hello};
use rustix::net::{AddressFamily, SocketType, bind, listen, socket};

use crate::ports::with_own_port;
use crate::wait::TIMEOUT;

/// The transport over which the nodes under test exchange datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// UDP, with requests on TCP.
    Udp,
    /// Streams on plain TCP.
    Tcp,
    /// Streams on TLS, which the peers here cannot speak.
    Tls,
}

/// A port that never answers. It is taken in UDP and in TCP, where it refuses connections.
pub(crate) struct Silent {
    pub(crate) udp: UdpSocket,
    tcp: TcpListener,
}

/// Returns an address that never answers.
pub(crate) fn silent() -> (Silent, SocketAddr) {
    loop {
        let udp = UdpSocket::bind(with_own_port("127.0.0.1")).expect("a port is free");
        let address = udp.local_addr().expect("it is bound");
        let tcp = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket opens");
        if bind(&tcp, &address).is_ok() {
            return (Silent { udp, tcp: tcp.into() }, address);
        }
    }
}

impl Silent {
    /// Returns a function that waits for the next datagram of one node.
    pub(crate) fn receiver(self, network: Network) -> impl FnMut() {
        self.udp.set_read_timeout(Some(TIMEOUT)).unwrap();
        listen(&self.tcp, 8).unwrap();
        let mut stream = None;
        let mut decoder = Decoder::default();
        move || {
            if network == Network::Udp {
                self.udp.recv(&mut [0; 1_500]).expect("a datagram");
                return;
            }
            let stream = stream.get_or_insert_with(|| self.tcp.accept().unwrap().0);
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            loop {
                match decoder.next_datagram().unwrap() {
                    Some((_, [])) => stream.write_all(&[ACK]).unwrap_or_default(),
                    Some(_) => return,
                    None => {
                        let read = stream.read(decoder.space()).unwrap();
                        assert!(read > 0, "the stream has ended");
                        decoder.advance(read);
                    }
                }
            }
        }
    }
}

/// A source of datagrams for one node.
pub(crate) struct Sender {
    pub(crate) address: SocketAddr,
    port: Silent,
    stream: Option<TcpStream>,
}

impl Sender {
    pub(crate) fn new(network: Network, to: SocketAddr) -> Self {
        let (port, address) = silent();
        port.udp.connect(to).unwrap();
        let stream = (network != Network::Udp).then(|| {
            let mut stream = TcpStream::connect(to).unwrap();
            let mut hello = Vec::new();
            write_hello(&mut hello, address);
            stream.set_nodelay(true).unwrap();
            stream.write_all(&hello).unwrap();
            stream
        });
        Self { address, port, stream }
    }

    pub(crate) fn send(&self, datagram: &[u8]) {
        let Some(mut stream) = self.stream.as_ref() else {
            self.port.udp.send(datagram).unwrap();
            return;
        };
        let mut bytes = Vec::new();
        write_datagram(&mut bytes, datagram);
        stream.write_all(&bytes).unwrap();
    }
}
