//! Seeds with several addresses.

use std::net::SocketAddr;

use gossip_driver::swarm::Builder;

use super::{Start, member, text};
use crate::ports::with_own_port;
use crate::sources::{first_datagram, replies_from_called_address, wildcards};
use crate::wait::done;

/// A member that accepts packets only from the address it sent to, as behind a NAT, gets replies and whole streams.
pub fn seed_sends_from_called_address(start: Start) {
    let ping = first_datagram(|seed| member(start).seeds([seed]).start().unwrap());
    for wildcard in wildcards() {
        let seed =
            Builder::new(with_own_port(wildcard), start).insecure().name("chat").start().unwrap();
        replies_from_called_address(seed.local_addr().port(), &ping);

        let called = SocketAddr::from(([127, 0, 0, 2], seed.local_addr().port()));
        let behind_nat = member(start).seeds([called]).block(move |from| from != called);
        let behind_nat = behind_nat.start().unwrap();
        let payload = "many datagrams ".repeat(10_000);
        done(seed.publish(&payload)).unwrap();
        assert_eq!(text(&mut behind_nat.events()), payload);
    }
}
