//! The envelopes of a node's datagrams and frames: encrypted, or with a checksum.

use super::{Announcement, HEAD, Receiver, Seal};
use crate::member::Table;
use crate::membership::context::State;
use crate::wire::{Channel, Envelope, Protection, SEAL_TAG, SEALED, SealTag, Unsealed};
use crate::{Address, Member, NodeId, Reject, wire};

/// Wraps and unwraps the datagrams and frames of a node.
pub(crate) trait Envelopes<A> {
    /// Checks a datagram or frame, and decrypts it in place if it is encrypted.
    fn open<'b>(
        &mut self,
        state: &mut State<A>,
        bytes: &'b mut [u8],
        channel: Channel,
    ) -> Result<Unsealed<'b>, Reject>;

    /// Chooses the envelope of the next datagram or frame, for a member at an address. A reply goes to the source of
    /// its request, where the receiver may not be that member.
    fn begin(
        &mut self,
        state: &State<A>,
        address: &A,
        to: Option<NodeId>,
        answered: Option<Protection>,
        channel: Channel,
    ) -> Envelope;

    /// Encrypts a finished datagram or frame, if its envelope says so. Returns its tag.
    fn finish(&mut self, state: &mut State<A>, bytes: &mut [u8], channel: Channel) -> SealTag;
}

/// The envelopes of a node without an encryption key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plain;

impl<A> Envelopes<A> for Plain {
    fn open<'b>(
        &mut self,
        state: &mut State<A>,
        bytes: &'b mut [u8],
        _: Channel,
    ) -> Result<Unsealed<'b>, Reject> {
        let mark = state.transport.mark;
        match bytes {
            [SEALED, ..] if bytes.len() < HEAD + SEAL_TAG => Err(Reject::TooShort),
            [SEALED, ..] => Err(Seal::refusal_without_keys(bytes, mark.tag)),
            _ => {
                wire::open(bytes, mark).map(|(sender, messages)| Unsealed::plain(sender, messages))
            }
        }
    }

    fn begin(
        &mut self,
        state: &State<A>,
        _: &A,
        _: Option<NodeId>,
        _: Option<Protection>,
        _: Channel,
    ) -> Envelope {
        Envelope::Check(state.transport.mark)
    }

    fn finish(&mut self, _: &mut State<A>, _: &mut [u8], _: Channel) -> SealTag {
        SealTag::default()
    }
}

impl<A: Address> Envelopes<A> for Seal {
    fn open<'b>(
        &mut self,
        state: &mut State<A>,
        bytes: &'b mut [u8],
        channel: Channel,
    ) -> Result<Unsealed<'b>, Reject> {
        if bytes.first() == Some(&SEALED) {
            let cluster = state.transport.mark.tag;
            let generation_tag = state.table.local_tag();
            let opened = self.open(state.now, bytes, cluster, channel, generation_tag)?;
            state.stats.seal.opened += 1;
            return Ok(opened);
        }
        let plain = Plain.open(state, bytes, channel)?;
        if self.refuses_plain(plain.sender) { Err(Reject::Unsealed) } else { Ok(plain) }
    }

    fn begin(
        &mut self,
        state: &State<A>,
        address: &A,
        to: Option<NodeId>,
        answered: Option<Protection>,
        channel: Channel,
    ) -> Envelope {
        let table = &state.table;
        let mark = state.transport.mark;
        let slot = to.and_then(|id| table.get(&id));
        let receiver = Receiver {
            member: slot.map(|slot| (slot.short, table.generation_tag(&slot.member))),
            place: slot.map_or(0, |slot| session_selector(table, &slot.member, address)),
            announced: match to {
                Some(id) if self.needs_negotiation() => Announcement::of(table, &id),
                _ => None,
            },
            answered,
            is_manual: slot
                .is_some_and(|slot| !slot.member.has_keys() || !table.local().member.has_keys()),
        };
        match self.marks(receiver, channel) {
            Some(marks) => Envelope::Seal { cluster: mark.tag, marks },
            None => Envelope::Check(mark),
        }
    }

    fn finish(&mut self, state: &mut State<A>, bytes: &mut [u8], channel: Channel) -> SealTag {
        if bytes.first() != Some(&SEALED) {
            return SealTag::default();
        }
        state.stats.seal.sealed += 1;
        self.close(bytes, channel)
    }
}

/// Returns what selects the session for a member at an address.
///
/// A member has two. The private one is for the address that it claims, and for the one from which it has answered
/// behind a NAT. All other addresses share the second: anybody can replay or redirect a query from there, and a session
/// for each would flush the member's replay windows.
fn session_selector<A: Address>(table: &Table<A>, member: &Member<A>, address: &A) -> u64 {
    let hash = table.address_hash(address);
    let claimed = &member.claim.address;
    if address == claimed {
        hash
    } else if table.proofs.as_ref().is_some_and(|proofs| proofs.answers_from(&member.id, hash)) {
        table.address_hash(claimed)
    } else {
        0
    }
}
