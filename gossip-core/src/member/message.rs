//! Records on the wire, and requests for them.

use alloc::vec::Vec;

use super::{Accusation, Claim, Level, Member, Phase, Slot, Table};
use crate::id::Epoch;
use crate::replica::Want;
use crate::time::millis;
use crate::wire::kind::{RECORD, WANT, WIDE_RECORD};
use crate::wire::{ReadError, Reader, Rest, Writer, take};
use crate::{Address, Incarnation, Instant, MAX_ADDRESS, MAX_META, NodeId};

/// A message about records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberMessage<'a, A> {
    Record(Record<A, &'a [u8]>),
    Want(Want<'a>),
}

impl<'a, A: Address> MemberMessage<'a, A> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match kind {
            RECORD => Record::read(body).map(Self::Record).ok_or(ReadError::Malformed),
            // The address may use a future format, which must not invalidate the rest of the datagram.
            WIDE_RECORD => Record::read_wide(body).map(Self::Record).ok_or(ReadError::Unknown),
            WANT => take(body).map(Self::Want),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// The record of a member. `M` is a slice of the datagram, or the table's own metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record<A, M> {
    /// The age of the rumour in rounds, or [`NOT_A_RUMOR`](crate::wire::NOT_A_RUMOR).
    pub(crate) round: u8,
    /// Milliseconds since the member departed.
    pub(crate) age: u32,
    pub(crate) id: NodeId,
    pub(crate) claim: Claim<A, M>,
    pub(crate) accusation: Option<Accusation>,
    /// The trailing bytes: the proof of a signed member.
    pub(crate) trailer: M,
}

impl<A, M> Record<A, M> {
    /// Returns whether the record shows its member as live.
    pub(crate) fn is_live(&self) -> bool {
        let is_dead =
            self.accusation.as_ref().is_some_and(|accusation| accusation.level >= Level::Dead);
        self.claim.phase != Phase::Left && !is_dead
    }

    /// Returns whether a full table drops a departed member for this one.
    pub(crate) fn displaces_departed(&self) -> bool {
        self.claim.phase != Phase::Left && self.accusation.is_none()
    }
}

impl<'a, A: Address> Record<A, &'a [u8]> {
    /// Reads a record; `None` if it is malformed.
    #[inline(always)]
    pub(crate) fn read(body: &'a [u8]) -> Option<Self> {
        Self::read_with(body, read_address)
    }

    /// Reads a record whose address has a length prefix. Further addresses may follow the first one, and are ignored.
    fn read_wide(body: &'a [u8]) -> Option<Self> {
        Self::read_with(body, |reader| {
            let len = usize::try_from(reader.varint()?).ok()?;
            read_address(&mut Reader(reader.slice(len)?))
        })
    }

    #[inline(always)]
    fn read_with(
        body: &'a [u8],
        read_address: impl FnOnce(&mut Reader<'a>) -> Option<A>,
    ) -> Option<Self> {
        let reader = &mut Reader(body);
        Some(Self {
            round: reader.byte()?,
            age: reader.varint32()?,
            id: NodeId(reader.array()?),
            claim: read_claim(reader, read_address)?,
            accusation: if reader.flag()? { Some(reader.value()?) } else { None },
            trailer: reader.0,
        })
    }
}

#[inline(always)]
fn read_address<A: Address>(reader: &mut Reader<'_>) -> Option<A> {
    let before = reader.0.len();
    let address = reader.value::<A>()?;
    (before - reader.0.len() <= MAX_ADDRESS).then(|| address.canonical())
}

#[inline(always)]
fn read_claim<'a, A: Address>(
    reader: &mut Reader<'a>,
    read_address: impl FnOnce(&mut Reader<'a>) -> Option<A>,
) -> Option<Claim<A, &'a [u8]>> {
    let incarnation = Incarnation {
        epoch: Epoch::from_wire(reader.varint()?)?,
        nonce: reader.fixed32()?,
        number: reader.varint32()?,
    };
    let phase = match reader.byte()? {
        0 => Phase::Up,
        1 => Phase::Leaving,
        2 => Phase::Left,
        _ => return None,
    };
    let versions = reader.array()?;
    let address = read_address(reader)?;
    let len = usize::try_from(reader.varint()?).ok().filter(|&len| len <= MAX_META)?;
    Some(Claim { incarnation, phase, versions, address, meta: reader.slice(len)? })
}

/// Appends a member's record, followed by its proof in signed mode. Returns whether it fits.
///
/// Without signatures, peers accept a very high epoch only in steps, so records for the intermediate epochs go first,
/// without metadata.
pub(crate) fn write_record<A: Address>(
    writer: &mut Writer<'_>,
    table: &Table<A>,
    slot: &Slot<A>,
    round: u8,
    now: Instant,
) -> bool {
    let member = &slot.member;
    let age = millis(slot.age(now));
    let record = (round, age, &member.id, &member.claim, member.accusation());
    if let Some(proofs) = &table.proofs {
        let accusers = member.accusation().map(|accusation| accusation.accusers.as_slice());
        let proof = proofs.proof_bytes(&member.id, accusers.unwrap_or_default());
        return writer.put(RECORD, &(record, Rest(&proof)));
    }
    if member.claim.incarnation.epoch.steps().next().is_none() {
        return writer.put(RECORD, &record);
    }
    write_with_steps(writer, member, round, age)
}

/// Appends a record after its intermediate epochs, omitting the earliest ones if they do not all fit.
fn write_with_steps<A: Address>(
    writer: &mut Writer<'_>,
    member: &Member<A>,
    round: u8,
    age: u32,
) -> bool {
    let Member { id, claim, .. } = member;
    let accusation = member.accusation();
    let mut steps: Vec<Epoch> = claim.incarnation.epoch.steps().collect();
    loop {
        let saved = writer.save();
        for &epoch in &steps {
            let incarnation = Incarnation { epoch, ..claim.incarnation };
            let step = Claim { incarnation, ..claim.bare() };
            writer.put(RECORD, &(round, age, id, &step, None::<&Accusation>));
        }
        if writer.put(RECORD, &(round, age, id, claim, accusation)) {
            return true;
        }
        writer.restore(saved);
        if steps.is_empty() {
            return false;
        }
        steps.remove(0);
    }
}

/// Appends a member's record, or the record without metadata and accusation if the whole one does
/// not fit. Returns whether either fits.
pub(crate) fn write_record_or_bare<A: Address>(
    writer: &mut Writer<'_>,
    table: &Table<A>,
    slot: &Slot<A>,
    round: u8,
    now: Instant,
) -> bool {
    if write_record(writer, table, slot, round, now) {
        return true;
    }
    let Member { id, claim, .. } = &slot.member;
    let age = millis(slot.age(now));
    let proof = table.proofs.as_ref().map(|proofs| proofs.bare_proof_bytes(id, &claim.meta));
    let bare = (round, age, id, claim.bare(), None::<&Accusation>);
    writer.put(RECORD, &(bare, Rest(&proof.unwrap_or_default())))
}
