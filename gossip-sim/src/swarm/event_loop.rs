//! The event loop of a swarm: datagrams, timers and events.

use gossip_core::swarm::{Event, Verdict};

use super::machine::Suspension;
use super::{SwarmSim, member_at};
use crate::host::NEVER;
use crate::network::{UDP_HEADERS, micros};

pub(super) enum Entry {
    Timer(usize),
    Datagram { from: u32, to: u32, bytes: Box<[u8]>, passed: Stage },
}

/// The places where a datagram can wait, in their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Network,
    SharedLinks,
    Downlink,
    /// The lag of a slow machine.
    Lag,
}

impl SwarmSim {
    pub(super) fn run_to(&mut self, end: u64) {
        while let Some((at, entry)) = self.timeline.pop(end) {
            self.now = at;
            if let Some(member) = self.handle_entry(entry) {
                self.drain(member);
            }
        }
        self.now = end;
    }

    /// Handles an entry. Returns the member that got input, if any.
    fn handle_entry(&mut self, entry: Entry) -> Option<usize> {
        let now = self.now();
        match entry {
            Entry::Timer(member) => {
                let process = self.members[member].as_mut()?;
                if process.timer != self.now {
                    // The timer was rescheduled after this entry was added.
                    return None;
                }
                process.timer = NEVER;
                process.swarm.handle_timeout(now);
                let next = process.swarm.poll_timeout();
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
                    let size = bytes.len() + UDP_HEADERS;
                    let at = self.links.shared.transmit(self.now, member_at(from), member, size)?;
                    if at > self.now {
                        let queued =
                            Entry::Datagram { from, to, bytes, passed: Stage::SharedLinks };
                        self.timeline.push(at, queued);
                        return None;
                    }
                }
                if matches!(passed, Stage::Network | Stage::SharedLinks) {
                    if self.interfaces.get(member)?.address_for(self.now, from) != Some(to) {
                        // The member has changed its address, or its NAT has no mapping for the sender.
                        return None;
                    }
                    let at = self.links.accesses.receive(self.now, member, bytes.len())?;
                    if at > self.now {
                        let queued = Entry::Datagram { from, to, bytes, passed: Stage::Downlink };
                        self.timeline.push(at, queued);
                        return None;
                    }
                }
                let process = self.members[member].as_mut()?;
                if passed != Stage::Lag && !process.machine.lag.is_zero() {
                    let late = Entry::Datagram { from, to, bytes, passed: Stage::Lag };
                    self.timeline.push(self.now + micros(process.machine.lag), late);
                    return None;
                }
                if let Some(suspension) = &mut process.suspension {
                    suspension.receive(from, bytes);
                    return None;
                }
                process.swarm.handle_datagram(now, &from, &mut bytes).ok()?;
                Some(member)
            }
        }
    }

    /// Drains a member's events and datagrams, and schedules its timer.
    pub(super) fn drain(&mut self, member: usize) {
        self.drain_events(member);
        let now = self.now();
        while let Some(process) = &mut self.members[member]
            && let Some(transmit) = process.swarm.poll_transmit(now, &mut self.buffer)
        {
            let to = transmit.to;
            let bytes = transmit.bytes;
            let from = self.interfaces[member].send(self.now, to);
            let is_receiver_down = || {
                let receiver = self.members.get(member_at(to)).and_then(Option::as_ref);
                receiver.is_none_or(|it| matches!(it.suspension, Some(Suspension::Sleep)))
            };
            let departure =
                self.links.accesses.send(self.now, member, bytes.len(), is_receiver_down);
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
        let Some(process) = &mut self.members[member] else { return };
        let deadline =
            process.swarm.poll_timeout().map_or(NEVER, |at| at.as_micros().max(self.now));
        if deadline < process.timer {
            process.timer = deadline;
            self.timeline.push(deadline, Entry::Timer(member));
        }
    }

    fn drain_events(&mut self, member: usize) {
        let now = self.now();
        let Some(process) = &mut self.members[member] else { return };
        while let Some(event) = process.swarm.poll_event() {
            if process.machine.is_hostile {
                continue;
            }
            if let Err(violation) =
                self.deliveries.on_event(self.now, member, &process.swarm, &event)
            {
                panic!(
                    "seed {}, after {} us: member {member} {violation}: {event:?}",
                    self.seed, self.now
                );
            }
            (self.listener)(member, &event);
            if let Event::Pending { ticket, message } = event {
                let verdict = (self.validator)(member, &message);
                if verdict != Verdict::Accept {
                    self.deliveries.on_refused(member, &message);
                }
                process.swarm.judge(now, ticket, verdict);
            }
        }
    }
}
