//! The swarms on one socket.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use gossip_core::Address;

use super::member::Member;
use super::state::State;
use crate::clock::NEVER;
use crate::{Driven, Engine, Error, Link};

/// The engine for all swarm members that share one socket. It stops when the last member does.
#[derive(Debug)]
pub struct SwarmEngine {
    link: Arc<Link>,
    /// The oldest first. The driver works on a copy, so that nothing foreign runs under this lock.
    members: Mutex<Members>,
    /// The index of the next member to send, round robin, so that a busy swarm cannot starve the others.
    next_sender: AtomicUsize,
    /// Whether the driver has found no running member. It sends once more after that, so no leave message is lost.
    is_ending: AtomicBool,
    is_closed: AtomicBool,
}

type Members = Arc<Vec<Arc<Member>>>;

/// Iterates over the members that take input.
fn running(members: &Members) -> impl Iterator<Item = &Arc<Member>> {
    members.iter().filter(|member| !member.is_ending())
}

impl SwarmEngine {
    pub(super) fn new(link: Arc<Link>) -> Self {
        Self {
            link,
            members: Mutex::default(),
            next_sender: AtomicUsize::new(0),
            is_ending: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
        }
    }

    pub(super) fn add(&self, member: &Arc<Member>) -> Result<(), Error> {
        let mut members = self.lock();
        if self.is_closed() || self.is_ending() {
            return Err(Error::SocketClosed);
        }
        if running(&members).any(|other| other.name == member.name) {
            return Err(Error::NameTaken { name: member.name.clone() });
        }
        Arc::make_mut(&mut members).push(Arc::clone(member));
        drop(members);
        self.link.wake_driver();
        Ok(())
    }

    /// Ends a member that has sent its last datagram. The last ones end only after the socket is closed.
    fn retire(&self, member: &Arc<Member>) {
        let mut members = self.lock();
        if running(&members).next().is_some() {
            Arc::make_mut(&mut members).retain(|other| !Arc::ptr_eq(other, member));
            drop(members);
            member.end();
        }
    }

    /// Returns whether the driver has stopped, and closed the socket.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    fn members(&self) -> Members {
        Arc::clone(&self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Members> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Driven for SwarmEngine {
    fn link(&self) -> &Arc<Link> {
        &self.link
    }

    fn as_node(self: &Arc<Self>) -> Option<&Arc<Engine>> {
        None
    }

    /// Returns the maximum, because a swarm with any budget may be added later.
    fn datagram_budget(&self) -> usize {
        Engine::MAX_DATAGRAM
    }

    /// Passes the datagram to the member that recognises it, or else to the oldest member, which counts and reports it.
    fn handle_datagram(&self, from: SocketAddr, datagram: &mut [u8]) {
        let members = self.members();
        let mut running = running(&members);
        let Some(oldest) = running.next() else { return };
        let other =
            running.find(|member| member.shared.view(|state| state.core.recognizes(datagram)));
        other.unwrap_or(oldest).handle_datagram(from.canonical(), datagram);
    }

    fn poll_datagram(&self, buf: &mut [u8]) -> Option<(usize, SocketAddr)> {
        let members = self.members();
        let next_sender = self.next_sender.load(Ordering::Relaxed);
        for index in (next_sender..next_sender + members.len()).map(|index| index % members.len()) {
            let member = &members[index];
            // In this order: a member that ends between the two may still have datagrams to send.
            let is_ending = member.is_ending();
            if let Some(datagram) = member.poll_datagram(buf) {
                self.next_sender.store(index + 1, Ordering::Relaxed);
                return Some(datagram);
            }
            if is_ending {
                self.retire(member);
            }
        }
        None
    }

    fn poll_timeout(&self) -> Instant {
        let members = self.members();
        let deadlines = running(&members).filter_map(|member| member.shared.view(State::deadline));
        let at_once = (!self.is_ending()).then_some(gossip_core::Instant::ORIGIN);
        // Each running member has a deadline.
        self.link.clock.to_runtime_instant(deadlines.min().or(at_once).unwrap_or(NEVER))
    }

    fn handle_timeout(self: &Arc<Self>) {
        running(&self.members()).for_each(|member| member.handle_timeout());
        // Under the lock, so that no member is added in between.
        let members = self.lock();
        self.is_ending.store(running(&members).next().is_none(), Ordering::Release);
    }

    fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    fn finish(self: &Arc<Self>) {
        self.is_closed.store(true, Ordering::Release);
        self.members().iter().for_each(|member| member.end());
    }
}
