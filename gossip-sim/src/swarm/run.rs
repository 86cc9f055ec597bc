//! The course of virtual time: datagrams, timers and events.

use gossip_core::swarm::{Event, Verdict};

use super::machine::Suspension;
use super::{SwarmSim, member_at};
use crate::network::micros;

pub(super) enum Entry {
    Timer(usize),
    Datagram { from: u32, to: u32, bytes: Box<[u8]>, passed: Stage },
}

/// The places where a datagram can wait, in their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Network,
    Downlink,
    /// The lag of a slow machine.
    Lag,
}

impl SwarmSim {
    pub(super) fn run_to(&mut self, end: u64) {
        while let Some((at, entry)) = self.timeline.pop(end) {
            self.now = at;
            if let Some(member) = self.happen(entry) {
                self.drain(member);
            }
        }
        self.now = end;
    }

    /// Gives an entry to its member, and returns that, unless the entry comes to nothing.
    fn happen(&mut self, entry: Entry) -> Option<usize> {
        let now = self.now();
        match entry {
            Entry::Timer(member) => {
                let running =
                    self.members[member].as_mut().filter(|running| running.timer == self.now)?;
                running.timer = u64::MAX;
                running.swarm.handle_timeout(now);
                let next = running.swarm.poll_timeout();
                assert!(
                    next.is_none_or(|next| next > now),
                    "seed {}: member {member} is stuck at {now:?}",
                    self.seed
                );
                Some(member)
            }
            Entry::Datagram { from, to, mut bytes, passed } => {
                let member = member_at(to);
                if passed == Stage::Network {
                    self.attachments
                        .get(member)?
                        .address_for(self.now, from)
                        .filter(|it| *it == to)?;
                    let at = self.links.accesses.receive(self.now, member, bytes.len())?;
                    if at > self.now {
                        let queued = Entry::Datagram { from, to, bytes, passed: Stage::Downlink };
                        self.timeline.push(at, queued);
                        return None;
                    }
                }
                let running = self.members[member].as_mut()?;
                if passed != Stage::Lag && !running.machine.lag.is_zero() {
                    let late = Entry::Datagram { from, to, bytes, passed: Stage::Lag };
                    self.timeline.push(self.now + micros(running.machine.lag), late);
                    return None;
                }
                if let Some(suspension) = &mut running.suspension {
                    suspension.receive(from, bytes);
                    return None;
                }
                running.swarm.handle_datagram(now, &from, &mut bytes).ok().map(|()| member)
            }
        }
    }

    /// Takes the outputs of a member.
    pub(super) fn drain(&mut self, member: usize) {
        self.take_events(member);
        let now = self.now();
        while let Some(running) = &mut self.members[member]
            && let Some(transmit) = running.swarm.poll_transmit(now, &mut self.buffer)
        {
            let (to, bytes) = (transmit.to, transmit.bytes);
            let from = self.attachments[member].send(self.now, to);
            let is_absent = || {
                let receiver = self.members.get(member_at(to)).and_then(Option::as_ref);
                receiver.is_none_or(|it| matches!(it.suspension, Some(Suspension::Sleep)))
            };
            let departure = self.links.accesses.send(self.now, member, bytes.len(), is_absent);
            let Some(departure) = departure else { continue };
            let Some(passage) = self.links.send(member, member_at(to), bytes.len()) else {
                continue;
            };
            for delay in [passage.delay].into_iter().chain(passage.double) {
                let datagram =
                    Entry::Datagram { from, to, bytes: bytes.into(), passed: Stage::Network };
                self.timeline.push(departure + delay, datagram);
            }
        }
        let Some(running) = &mut self.members[member] else { return };
        let deadline =
            running.swarm.poll_timeout().map_or(u64::MAX, |at| at.as_micros().max(self.now));
        if deadline < running.timer {
            running.timer = deadline;
            self.timeline.push(deadline, Entry::Timer(member));
        }
    }

    fn take_events(&mut self, member: usize) {
        let now = self.now();
        let Some(running) = &mut self.members[member] else { return };
        while let Some(event) = running.swarm.poll_event() {
            if running.machine.is_hostile {
                continue;
            }
            if let Err(law) = self.ledger.on_event(self.now, member, &running.swarm, &event) {
                panic!(
                    "seed {}, after {} us: member {member} {law}: {event:?}",
                    self.seed, self.now
                );
            }
            (self.listener)(member, &event);
            if let Event::Pending { ticket, message } = event {
                let verdict = (self.judge)(member, &message);
                if verdict != Verdict::Accept {
                    self.ledger.on_refused(member, &message);
                }
                running.swarm.judge(now, ticket, verdict);
            }
        }
    }
}
