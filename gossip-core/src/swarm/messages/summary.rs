//! Summaries: with each ping and ack a member asks what it has missed.
//!
//! A list of names would have room for fifty origins, and a swarm has thousands. So a summary is a Bloom filter with one
//! hash. What one summary hides by chance the next one shows, because it has another salt.

use smallvec::SmallVec;

use crate::Address;
use crate::journal::origin::Origin;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::subtree::Name;
use crate::swarm::wire::{SUMMARY, Summary};
use crate::wire::Writer;

/// Bytes of a filter for each origin, which hide one of sixteen missing messages, and at most.
const BYTES_PER_ORIGIN: usize = 2;
const MAX_BYTES: usize = 512;

impl<A: Address> Swarm<A> {
    pub(crate) fn write_summary(&mut self, writer: &mut Writer<'_>) {
        let (salt, window) = (self.rng.below(256) as u8, &self.journal.window);
        let origins = if window.is_empty() { &[] } else { window.origins() };
        let recent = origins.iter().filter(|origin| origin.active + window.time > self.state.now);
        let room = MAX_BYTES.min(writer.room() / 2);
        let bits = &mut [0; MAX_BYTES][..room.min(BYTES_PER_ORIGIN * recent.clone().count())];
        let len = bits.len();
        for (byte, bit) in recent.filter_map(|origin| place(origin, salt, len)) {
            bits[byte] |= bit;
        }
        writer.put(SUMMARY, &Summary { max_age: self.max_age(), salt, bits });
    }

    /// Names at most `max` messages that a contact lacks, and that are not just on their way.
    pub(crate) fn on_summary(&mut self, from: Name, summary: Summary<'_>, max: usize) {
        let (now, settling, window) = (self.state.now, self.settling(), &self.journal.window);
        if window.is_empty() {
            return;
        }
        let Summary { max_age, salt, bits } = summary;
        let (before, behind) = window.origins().split_at(self.rng.below(window.len()));
        let lacked = behind.iter().chain(before).filter(|origin| {
            !origin.kept.is_empty()
                && place(origin, salt, bits.len()).is_none_or(|(byte, bit)| bits[byte] & bit == 0)
        });
        let names = lacked.filter_map(|origin| window.have(origin, now, settling));
        for have in
            names.filter(|have| have.age <= max_age).take(max).collect::<SmallVec<[_; 64]>>()
        {
            self.send(from, Draft::Have { origin: have.origin, sequence: have.high, level: 0 });
        }
    }
}

/// Returns the byte and the bit for the newest message of an origin, unless the filter has no bytes.
fn place(origin: &Origin<Name>, salt: u8, len: usize) -> Option<(usize, u8)> {
    Summary::place(origin.name, origin.seen.top(), salt, len)
}
