//! Ages that end holes, and whose word counts for them: no signature covers an age.

use core::time::Duration;

use super::kept::{Dated, published_at};
use super::message::{MessageCopy, OriginName as Name};
use super::{Host, Journal};

/// The member from which a copy or a head came.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<P> {
    /// `None` if the datagram does not show that.
    pub(crate) peer: Option<P>,
    /// Whether its word on ages suffices. It does if it is the origin or the only peer, and wherever members do not
    /// sign: there a liar can forge the whole message.
    pub(crate) is_trusted: bool,
    pub(crate) is_origin: bool,
}

/// A peer's word that nobody will bring the numbers up to one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verdict {
    pub(super) upto: Dated,
    /// Whether they are older than this member. Otherwise they have expired, and become a gap.
    pub(super) is_waived: bool,
}

impl<P: Copy + Eq> Journal<P> {
    /// Applies as much of a verdict as a trusted sender, or two others, have given. Returns whether that is all.
    pub(super) fn hear(
        &mut self,
        host: &mut impl Host,
        name: Name,
        verdict: Verdict,
        from: Sender<P>,
    ) -> bool {
        let Some(agreed) = self.agree(host, name, verdict, from) else { return false };
        self.apply(host, name, agreed);
        agreed.upto.sequence == verdict.upto.sequence
    }

    /// Returns whether this member does not believe yet that a copy is older than itself. Then the copy counts as a
    /// name, and the first such one brings a request to another peer at once.
    pub(super) fn doubts_age(
        &mut self,
        host: &impl Host,
        copy: &MessageCopy<'_>,
        from: Sender<P>,
    ) -> bool {
        let (now, name, sequence) = (host.now(), copy.origin, copy.sequence);
        let published = published_at(now, copy.age.into());
        let upto = Dated { sequence, surplus: copy.surplus.total, published };
        let is_owed = self.is_owed(name, upto);
        let origin = self.window.get_mut(&name);
        let Some(origin) = origin.filter(|it| !is_owed && !it.seen.contains(sequence)) else {
            return false;
        };
        origin.seen.tell(now, sequence);
        if self.wants.get(&name).is_none_or(|want| want.witness.is_none())
            && let Some(want) = self.seek(host, name, None, Duration::ZERO)
        {
            want.turn |= 1;
        }
        let agreed = self.agree(host, name, Verdict { upto, is_waived: true }, from);
        agreed.is_none_or(|agreed| !agreed.is_waived || agreed.upto.sequence < sequence)
    }

    /// Notes a verdict. Returns the part of it that is believed.
    fn agree(
        &mut self,
        host: &impl Host,
        name: Name,
        verdict: Verdict,
        from: Sender<P>,
    ) -> Option<Verdict> {
        if from.is_trusted {
            return Some(verdict);
        }
        let (peer, wait) = (from.peer?, 3 * self.longest_wait(host));
        let witness = &mut self.seek(host, name, None, wait)?.witness;
        let first = witness.filter(|(first, _)| *first != peer).map(|(_, first)| first);
        if first.is_none_or(|first| first.upto.sequence < verdict.upto.sequence) {
            *witness = Some((peer, verdict));
        }
        let first = first?;
        let lower = core::cmp::min_by_key(verdict.upto, first.upto, |dated| dated.sequence);
        let upto = Dated { published: first.upto.published.max(verdict.upto.published), ..lower };
        Some(Verdict { upto, is_waived: first.is_waived && verdict.is_waived })
    }

    /// Ends the holes up to a number. Nothing is waived above a message that was owed: the age must be wrong.
    fn apply(&mut self, host: &mut impl Host, name: Name, verdict: Verdict) {
        let Verdict { upto, is_waived } = verdict;
        let Some(origin) = self.window.get_mut(&name) else { return };
        origin.left.raise(upto);
        let waived = upto.sequence.min(origin.owed_from - 1);
        if is_waived {
            self.waive(host, name, waived, upto.surplus);
        }
        if !is_waived || self.window.has_expired(host.now(), upto.published) {
            self.give_up_through(host, name, upto);
        }
    }
}
