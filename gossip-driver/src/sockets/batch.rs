//! Batches of outgoing datagrams.

use std::net::SocketAddr;

use super::sources::Source;

/// Maximum number of datagrams in a batch.
pub(crate) const MAX_BATCH: usize = 64;

/// Number of GRO segments that share a lock and a clock reading. More would delay acks where signatures are verified.
pub(crate) const SEGMENTS_PER_LOCK: usize = 8;

/// Maximum size of one GSO send, which passes the kernel as one IP packet. Linux takes 64 datagrams in one, which is a
/// whole batch.
const MAX_GSO_BYTES: usize = 65_000;

/// The datagrams that wait for the socket, in their order.
#[derive(Debug)]
pub(crate) struct Batch {
    bytes: Vec<u8>,
    /// Bytes that the next datagram may need.
    budget: usize,
    datagrams: Vec<Slot>,
    /// Number of datagrams already sent.
    sent: usize,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    from: Option<Source>,
    to: SocketAddr,
    start: usize,
    len: usize,
}

/// GSO segments: consecutive datagrams for one address. All have the same size, but the last may be shorter. The kernel
/// carries them as one packet, and splits that as late as possible.
#[derive(Clone, Copy)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has GSO"))]
pub(crate) struct Segments<'b> {
    /// The source address, unless the system chooses it.
    pub(crate) from: Option<Source>,
    pub(crate) to: SocketAddr,
    pub(crate) bytes: &'b [u8],
    pub(crate) size: usize,
    pub(crate) count: usize,
}

impl Batch {
    pub(crate) fn new(budget: usize) -> Self {
        Self { bytes: vec![0; MAX_GSO_BYTES + budget], budget, datagrams: Vec::new(), sent: 0 }
    }

    /// Replaces the content by up to `limit` datagrams, which `poll` writes, each with the `source` for its receiver.
    /// A guessed source adds a copy from the default source. Returns whether `poll` may have more.
    pub(crate) fn fill(
        &mut self,
        limit: usize,
        mut poll: impl FnMut(&mut [u8]) -> Option<(usize, SocketAddr)>,
        mut source: impl FnMut(SocketAddr) -> Option<Source>,
    ) -> bool {
        self.datagrams.clear();
        self.sent = 0;
        let mut start = 0;
        while self.datagrams.len() < limit.min(MAX_BATCH) && start <= MAX_GSO_BYTES {
            let Some((len, to)) = poll(&mut self.bytes[start..][..self.budget]) else {
                return false;
            };
            let from = source(to);
            self.datagrams.push(Slot { from, to, start, len });
            if from.is_some_and(|from| from.is_guess) {
                // The copy comes second, because a peer that detects replays accepts only the first to arrive.
                self.datagrams.push(Slot { from: None, to, start, len });
            }
            start += len;
        }
        true
    }

    /// Returns the number of unsent datagrams.
    pub(crate) fn len(&self) -> usize {
        self.datagrams.len() - self.sent
    }

    /// Marks the next `count` datagrams as sent.
    pub(crate) fn advance(&mut self, count: usize) {
        self.sent += count;
    }

    /// Iterates over the datagrams that wait, in groups of at most `max_segments`.
    pub(crate) fn segments(&self, max_segments: usize) -> impl Iterator<Item = Segments<'_>> {
        let mut rest = &self.datagrams[self.sent..];
        std::iter::from_fn(move || {
            let Slot { from, to, start, len: size } = *rest.first()?;
            let follows = |pair: &&[Slot]| {
                let before = pair[0];
                let next = pair[1];
                let fits = next.len <= size && next.start + next.len - start <= MAX_GSO_BYTES;
                next.to == to && next.from == from && before.len == size && fits
            };
            let count = 1 + rest.windows(2).take(max_segments - 1).take_while(follows).count();
            let last = rest[count - 1];
            rest = &rest[count..];
            Some(Segments {
                from,
                to,
                bytes: &self.bytes[start..last.start + last.len],
                size,
                count,
            })
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Engine;
    use crate::sockets::sources::tests::source;

    /// Returns a batch of datagrams with these receivers and sizes. Each consists of its number.
    pub(crate) fn batch(datagrams: &[(SocketAddr, usize)]) -> Batch {
        batch_from(datagrams, |_| None)
    }

    /// Like [`batch`], with the `source` for each receiver.
    pub(crate) fn batch_from(
        datagrams: &[(SocketAddr, usize)],
        source: impl FnMut(SocketAddr) -> Option<Source>,
    ) -> Batch {
        let (mut batch, mut datagrams) = (Batch::new(Engine::MAX_DATAGRAM), (0..).zip(datagrams));
        let poll = |buf: &mut [u8]| {
            let (number, &(to, len)) = datagrams.next()?;
            buf[..len].fill(number);
            Some((len, to))
        };
        batch.fill(MAX_BATCH, poll, source);
        batch
    }

    fn port(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn segments_split_when_receiver_or_size_changes() {
        let datagrams = [(1, 9), (1, 9), (1, 5), (1, 5), (1, 9), (2, 9), (2, 9)];
        let batch = batch(&datagrams.map(|(to, len)| (port(to), len)));
        assert_eq!(batch.segments(64).map(|group| group.count).collect::<Vec<_>>(), [3, 1, 1, 2]);
        assert_eq!(batch.segments(1).count(), datagrams.len());
    }

    #[test]
    fn guessed_source_is_followed_by_a_copy() {
        let guess = Some(Source { is_guess: true, ..source([192, 0, 2, 1]) });
        let batch = batch_from(&[(port(1), 2), (port(1), 2)], |_| guess);
        let sent = Vec::from_iter(batch.segments(64).map(|group| (group.from, group.bytes[0])));
        assert_eq!(sent, [(guess, 0), (None, 0), (guess, 1), (None, 1)]);
    }

    proptest! {
        #[test]
        fn segments_split_into_the_datagrams(
            datagrams in prop::collection::vec((1..3u16, prop::sample::select(vec![7, 1_200, 30_000])), 1..80),
            sent in 0..2usize,
        ) {
            let datagrams: Vec<_> = datagrams.into_iter().map(|(to, len)| (port(to), len)).collect();
            let mut batch = batch(&datagrams);
            let taken = (0..).zip(&datagrams[..batch.len()]).skip(sent);
            let expected: Vec<_> = taken.map(|(number, &(to, len))| (to, vec![number; len])).collect();
            batch.advance(sent);
            let mut cut = Vec::new();
            for Segments { to, bytes, size, count, .. } in batch.segments(MAX_BATCH) {
                prop_assert!(bytes.len() <= MAX_GSO_BYTES && bytes.len().div_ceil(size) == count);
                cut.extend(bytes.chunks(size).map(|datagram| (to, datagram.to_vec())));
            }
            prop_assert_eq!(cut, expected);
        }
    }
}
