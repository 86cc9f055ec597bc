//! Preparation of a socket and its first member.

use std::net::SocketAddr;
use std::sync::Arc;

use super::builder::Options;
use super::engine::SwarmEngine;
use super::handle::Swarm;
use crate::clock::Clock;
use crate::node::prepare::{resolve_and_prepare, resolve_named};
use crate::resolver::{DEFAULT_PORT, parse_literal};
use crate::{DriverGuard, Error, Link, Pending, Prepared, sockets};

impl Options {
    /// Resolves the address, binds the socket and creates the member.
    ///
    /// Steps that may block run on a separate thread.
    ///
    /// # Errors
    ///
    /// Resolves to an [`Error`] for the reasons listed under [`Builder::start`](super::Builder::start).
    pub fn prepare(self) -> Pending<Result<Prepared<Swarm, SwarmEngine>, Error>> {
        let resolve = |options: &Self| resolve_named(&options.bind, DEFAULT_PORT);
        let needs_thread = parse_literal(&self.bind).is_none() && !(self.is_paused)();
        resolve_and_prepare(self, needs_thread, resolve, Self::prepare_at)
    }

    fn prepare_at(mut self, bind: Vec<SocketAddr>) -> Result<Prepared<Swarm, SwarmEngine>, Error> {
        let (udp, tcp) = sockets::bind_any(&bind, false)?;
        let local_addr = udp.local_addr().map_err(Error::System)?;
        let clock = Clock::new(self.time).pausable(self.is_paused);
        let link = Link::new(self.settings.id()?, local_addr, clock);
        let engine = Arc::new(SwarmEngine::new(link));
        let handle = Swarm::start(Arc::clone(&engine), self.settings)?;
        Ok(Prepared { handle, guard: DriverGuard(engine), udp, tcp })
    }
}
