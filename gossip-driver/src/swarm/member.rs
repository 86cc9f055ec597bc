//! The member of one swarm: its shared state, and the methods that the driver calls.

use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use gossip_core::NodeId;
use gossip_core::swarm::Local;

use super::Core;
use super::builder::{Blocked, Settings};
use super::state::State;
use crate::entropy::entropy;
use crate::resolver::parse_seeds;
use crate::seeds::family::check_family;
use crate::shared::Shared;
use crate::{Error, Link, trace};

pub(super) struct Member {
    pub(super) id: NodeId,
    pub(super) name: String,
    pub(super) shared: Arc<Shared<State>>,
    /// Whether the state is ending, readable without the lock. It never becomes false again.
    is_ending: Arc<AtomicBool>,
    blocked: Blocked,
}

// The application's closures and block list can only read the member, so their panics leave it intact.
impl UnwindSafe for Member {}
impl RefUnwindSafe for Member {}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member")
            .field("id", &self.id)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Member {
    pub(super) fn new(link: &Arc<Link>, mut settings: Settings) -> Result<Arc<Self>, Error> {
        let id = settings.id()?;
        let local = Local::new(id).name(&*settings.name).key_ring(settings.key_ring);
        #[cfg(feature = "signed")]
        let local = match settings.identity {
            Some(identity) => local.signed(identity),
            None => local,
        };
        let entropy = entropy().map_err(Error::System)?;
        let core = Core::new(link.clock.now(), local, settings.config, entropy)?;
        let state = State::new(&link.clock, core, settings.backlog);
        let name = settings.name.clone();
        let member = Self {
            id,
            name: settings.name,
            is_ending: Arc::clone(&state.ending),
            shared: Shared::new(link, id, state, move |update| update.log(id, &name)),
            blocked: settings.blocked,
        };
        member.set_seeds(settings.seeds)?;
        Ok(Arc::new(member))
    }

    pub(super) fn handle_datagram(&self, from: SocketAddr, datagram: &mut [u8]) {
        if !self.blocked.contains(from) {
            let result =
                self.shared.update(|state, now| state.handle_datagram(now, from, datagram));
            trace::received(self.id, from, datagram.len(), result);
        }
    }

    /// Writes the next datagram to `buf`. Returns its length and its receiver.
    pub(super) fn poll_datagram(&self, buf: &mut [u8]) -> Option<(usize, SocketAddr)> {
        let link = &self.shared.link;
        loop {
            let transmit = self.shared.lock().core.poll_transmit(link.clock.now(), buf)?;
            if !self.blocked.contains(transmit.to) {
                trace::sent(self.id, transmit.to, transmit.bytes.len());
                return Some((transmit.bytes.len(), link.reachable(transmit.to)));
            }
        }
    }

    pub(super) fn handle_timeout(&self) {
        let names = self.shared.update(State::handle_timeout);
        let early = Arc::clone(&self.shared);
        let shared = Arc::clone(&self.shared);
        let found = move |name: &str, addresses: &[SocketAddr]| {
            early.command(|state, now| state.seed_found(now, name, addresses));
        };
        self.shared.resolver.resolve_seeds(
            &self.shared.link.clock,
            names,
            found,
            move |name, result| {
                // A seed that the socket cannot send to counts as unresolved.
                let result = result.and_then(|addresses| {
                    check_family(shared.link.local_addr, &addresses).map_err(io::Error::other)?;
                    Ok(addresses)
                });
                shared.command(|state, now| state.seed_resolved(now, name, result));
            },
        );
    }

    pub(super) fn set_seeds(&self, seeds: impl IntoIterator<Item: ToString>) -> Result<(), Error> {
        let seeds = parse_seeds(seeds)?;
        self.shared.command(|state, now| {
            state.set_seeds(now, seeds);
            state.check_seed_families(self.shared.link.local_addr);
        });
        Ok(())
    }

    /// Returns whether the member has left or is told to stop. It may still have datagrams to send.
    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Completes all pending operations, once the driver has released the member.
    pub(super) fn end(&self) {
        self.shared.end(|_| ());
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Mutex;

    use super::*;
    use crate::testing::listener::Listener;
    use crate::testing::logged::with_log;
    use crate::testing::paused;

    #[test]
    fn log_keeps_its_order_when_a_subscriber_modifies_the_member() {
        const SEEDS: [&str; 3] = ["first:1", "second:1", "third:1"];
        let clock = paused::clock();
        let link = Link::new(NodeId::from_u128(1), ([127, 0, 0, 1], 1).into(), clock);
        let member = Member::new(&link, Settings::default()).unwrap();
        let fail = move |seeds: &[&str]| {
            member.shared.command(|state, now| {
                for seed in seeds {
                    state.seed_resolved(now, seed, Err(io::Error::other("unknown")));
                }
            });
        };
        let logged = Arc::<Mutex<Vec<&str>>>::default();
        let (lines, fail_in_log) = (Arc::clone(&logged), fail.clone());
        let log = Listener(tracing::Level::WARN, move |event: &tracing::Event<'_>| {
            let line = format!("{event:?}");
            lines.lock().unwrap().extend(SEEDS.iter().find(|seed| line.contains(**seed)));
            fail_in_log(&SEEDS[2..]);
        });
        with_log(log, || fail(&SEEDS[..2]));
        assert_eq!(*logged.lock().unwrap(), SEEDS);
    }
}
