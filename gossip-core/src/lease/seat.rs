//! Seats, and what counts as a quorum.

use alloc::vec::Vec;
use core::fmt::{self, Display};
use core::str::FromStr;

use super::{LeaseError, MAX_SEATS};

/// The numbered seat of a voter. A majority of the seats is a quorum.
///
/// The text form is `ORDINAL/COUNT`, such as `0/3` for the first of three seats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(alias = "voter")]
pub struct Seat {
    ordinal: u8,
    count: u8,
}

impl Seat {
    /// The maximum number of seats, 15.
    pub const MAX_COUNT: usize = MAX_SEATS;

    /// Creates the seat with the zero-based `ordinal` out of `count` seats.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError::Seat`] if `ordinal` is not below `count`, or if `count` exceeds
    /// [`MAX_COUNT`](Self::MAX_COUNT).
    pub const fn new(ordinal: usize, count: usize) -> Result<Self, LeaseError> {
        if ordinal >= count || count > Self::MAX_COUNT {
            return Err(LeaseError::Seat);
        }
        Ok(Self { ordinal: ordinal as u8, count: count as u8 })
    }

    /// Returns the zero-based ordinal.
    #[must_use]
    pub const fn ordinal(self) -> usize {
        self.ordinal as usize
    }

    /// Returns the total number of seats.
    #[must_use]
    pub const fn count(self) -> usize {
        self.count as usize
    }

    /// Returns whether two voters with these seats could lead to disjoint quorums.
    ///
    /// This is the case if the ordinals are equal, or if the counts differ by more than one. Majorities of n and n + 1
    /// seats always overlap.
    #[must_use]
    pub fn conflicts_with(self, other: Self) -> bool {
        self.ordinal == other.ordinal || self.count.abs_diff(other.count) > 1
    }
}

impl Display for Seat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ordinal, self.count)
    }
}

impl FromStr for Seat {
    type Err = LeaseError;

    fn from_str(text: &str) -> Result<Self, LeaseError> {
        let number = |text: &str| text.trim().parse().map_err(|_| LeaseError::Seat);
        let (ordinal, count) = text.split_once('/').ok_or(LeaseError::Seat)?;
        Self::new(number(ordinal)?, number(count)?)
    }
}

/// A set of voters: the seat count that each has reported, by ordinal.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Votes([Option<u8>; Seat::MAX_COUNT]);

impl Votes {
    pub(super) fn insert(&mut self, seat: Seat) {
        self.0[seat.ordinal()] = Some(seat.count);
    }

    /// Returns the ordinals below `count` that are not in the set.
    pub(super) fn missing(&self, count: usize) -> Vec<usize> {
        (0..count).filter(|&ordinal| self.0[ordinal].is_none()).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().flatten().count()
    }

    /// Returns whether these seats are more than half of some count that none of them exceeds.
    ///
    /// The count comes from the voters, because the candidate's view may be stale while the count is being changed.
    pub(super) fn is_quorum(&self) -> bool {
        let counts = || self.0.iter().flatten();
        counts().any(|&count| {
            counts().filter(|&&other| other <= count).count() > usize::from(count) / 2
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn seat_round_trips_and_invalid_text_is_rejected() {
        assert_eq!(" 2 / 3".parse::<Seat>().unwrap().to_string(), "2/3");
        for text in ["", "1", "3/3", "0/0", "-1/3", "0/16", "0/3/5", "256/257"] {
            assert_eq!(text.parse::<Seat>(), Err(LeaseError::Seat), "{text}");
        }
    }

    /// Tries each mix of the counts n and n + 1, and each way to split the seats in two.
    #[test]
    fn quorums_intersect_while_the_count_changes() {
        for count in 1..=6 {
            for larger in 0..1_u32 << count {
                let is_larger = |ordinal: usize| ordinal == count || larger >> ordinal & 1 == 1;
                let is_quorum = |side: u32| {
                    let mut votes = Votes::default();
                    for ordinal in (0..=count).filter(|ordinal| side >> ordinal & 1 == 1) {
                        let count = count + usize::from(is_larger(ordinal));
                        votes.insert(Seat::new(ordinal, count).unwrap());
                    }
                    votes.is_quorum()
                };
                assert!(is_quorum(!0));
                assert!((0..2 << count).all(|side| !(is_quorum(side) && is_quorum(!side))));
            }
        }
    }
}
