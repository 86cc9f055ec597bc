//! The flight of own messages: how many bytes may be on their way without an acknowledgement.
//!
//! They are either on the wire or in a queue, and the share of the wire is that of the shortest round trip in the
//! present one (as in TCP Vegas, Brakmo and Peterson 1995). A flight may be a fixed amount more than the wire holds. So
//! it grows by that amount in each round trip, until a queue makes the round trip longer. A loss halves it.

use core::time::Duration;

use crate::Instant;

/// Bytes that may wait in queues: about as much as the buffer of one socket takes. No flight is smaller.
const QUEUED: usize = 256 << 10;

/// Bytes that a datagram takes in the buffer of a socket besides its payload.
pub(super) const BUFFERED: usize = 1_024;

/// Bytes of the largest flight. Its copies are at most half of those that a node waits for.
const MAX_FLIGHT: usize = 8 << 20;

/// Time within which a round has to end. A publisher that takes longer does not need its flight, and begins anew.
const LONGEST_ROUND: Duration = Duration::from_secs(1);

/// The own copies that are not acknowledged, and their bound.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    bytes: usize,
    limit: usize,
    /// The shortest mean round trip of a round, in microseconds. Single ones would say little: some members are near,
    /// and others far.
    shortest: u64,
    round: Round,
}

/// The receipts for one whole flight.
#[derive(Clone, Copy, Debug)]
struct Round {
    deadline: Instant,
    acknowledged: usize,
    /// The sum of the round trips of these bytes, in microseconds.
    time: u64,
    /// The most bytes that were on their way.
    peak: usize,
    has_lost: bool,
}

impl Round {
    const fn until(deadline: Instant) -> Self {
        Self { deadline, acknowledged: 0, time: 0, peak: 0, has_lost: false }
    }
}

impl Flight {
    pub(super) const EMPTY: Self =
        Self { bytes: 0, limit: QUEUED, shortest: u64::MAX, round: Round::until(Instant::ORIGIN) };

    /// Returns whether another message may leave.
    pub(super) fn has_room(&self, now: Instant) -> bool {
        self.bytes < self.limit(now)
    }

    /// Returns whether there is room for a burst, which can share datagrams.
    pub(super) fn has_much_room(&self, now: Instant) -> bool {
        self.bytes + QUEUED / 2 < self.limit(now)
    }

    fn limit(&self, now: Instant) -> usize {
        if now < self.round.deadline { self.limit } else { QUEUED }
    }

    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Notes that a copy is no longer on its way.
    pub(super) fn on_end(&mut self, bytes: usize) {
        self.bytes -= bytes;
    }

    /// Notes that a copy was not acknowledged in time. What is lost in one round counts once.
    pub(super) fn on_loss(&mut self) {
        if !core::mem::replace(&mut self.round.has_lost, true) {
            self.limit = QUEUED.max(self.limit / 2);
        }
        if self.limit == QUEUED {
            // The wire may have become longer, and the smallest flight measures it best.
            self.shortest = u64::MAX;
        }
    }

    /// Notes the receipt for a copy that was sent once, and has [ended](Self::on_end).
    pub(super) fn on_receipt(&mut self, now: Instant, bytes: usize, round_trip: Duration) {
        let next = Round::until(now + LONGEST_ROUND);
        if now >= self.round.deadline {
            *self = Self { bytes: self.bytes, round: next, ..Self::EMPTY };
        }
        let Round { acknowledged, time, peak, has_lost, .. } = &mut self.round;
        *acknowledged += bytes;
        *time += bytes as u64 * round_trip.min(LONGEST_ROUND).as_micros() as u64;
        *peak = (self.bytes + bytes).max(*peak);
        if *acknowledged < self.limit {
            return;
        }
        let mean = (*time / *acknowledged as u64).max(1);
        self.shortest = self.shortest.min(mean);
        if !*has_lost {
            let on_the_wire = *peak as u64 * self.shortest / mean;
            self.limit = MAX_FLIGHT.min(QUEUED + on_the_wire as usize);
        }
        self.round = next;
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bytes of a copy. The smallest flight has 256.
    const COPY: usize = 1 << 10;

    /// A publisher that sends a burst, and waits for all receipts.
    struct Bursts {
        flight: Flight,
        now: Instant,
    }

    impl Bursts {
        /// Returns a publisher after some bursts on a long wire.
        fn after(bursts: usize) -> Self {
            let mut this = Self { flight: Flight::EMPTY, now: Instant::ORIGIN };
            (0..bursts).for_each(|_| _ = this.full());
            this
        }

        fn full(&mut self) -> u64 {
            self.next(u64::MAX, |_, _| 100_000)
        }

        /// Sends up to `most` copies, and returns their number. The round trip of one follows from its place and that
        /// number.
        fn next(&mut self, most: u64, micros: impl Fn(u64, u64) -> u64) -> u64 {
            let (began, mut count) = (self.now, 0);
            while count < most && self.flight.has_room(began) {
                self.flight.on_sent(COPY);
                count += 1;
            }
            for round_trip in (0..count).map(|place| Duration::from_micros(micros(place, count))) {
                self.now = began + round_trip;
                self.flight.on_end(COPY);
                self.flight.on_receipt(self.now, COPY, round_trip);
            }
            count
        }
    }

    #[test]
    fn flight_grows_while_the_round_trip_stays() {
        let mut bursts = Bursts::after(0);
        assert_eq!([(); 4].map(|()| bursts.full()), [256, 512, 768, 1_024]);
        assert_eq!(Bursts::after(100).full(), 8_192);
    }

    #[test]
    fn near_member_does_not_hide_the_long_way_to_others() {
        let mut bursts = Bursts::after(0);
        let micros = |place, count| if place < count / 4 { 500 } else { 100_000 };
        assert_eq!([(); 4].map(|()| bursts.next(u64::MAX, micros)), [256, 512, 768, 1_024]);
    }

    #[test]
    fn queue_does_not_count_as_wire() {
        let mut bursts = Bursts::after(0);
        assert!((0..100).all(|_| bursts.next(u64::MAX, |_, count| 10 * count) <= 512));
    }

    #[test]
    fn losses_of_one_round_halve_the_flight_once() {
        let mut bursts = Bursts::after(100);
        (0..9).for_each(|_| bursts.flight.on_loss());
        assert_eq!([(); 3].map(|()| bursts.full()), [4_096, 4_096, 4_352]);
        for _ in 0..5 {
            bursts.flight.on_loss();
            bursts.full();
        }
        assert_eq!(bursts.full(), 256);
    }

    #[test]
    fn flight_that_is_not_used_neither_grows_nor_lasts() {
        let mut bursts = Bursts::after(0);
        (0..100).for_each(|_| _ = bursts.next(64, |_, _| 100_000));
        assert!(bursts.full() <= 256 + 64);
        let mut bursts = Bursts::after(100);
        bursts.now = bursts.now + LONGEST_ROUND;
        assert_eq!([(); 2].map(|()| bursts.full()), [256, 512]);
    }
}
