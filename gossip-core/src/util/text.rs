//! Bytes and counts as text.

use core::fmt::{self, Debug, Display};

/// The number of bytes that are shown, so that an event takes one line.
const SHOWN: usize = 64;

/// Bytes of an application, written like a literal of Rust: `b"zone=a"`. The rest of a long value
/// is counted, as in `b"zone=a, ".. 448 more`.
pub(crate) struct Bytes<'a>(pub(crate) &'a [u8]);

impl Display for Bytes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shown, rest) = self.0.split_at(self.0.len().min(SHOWN));
        write!(f, "b\"{}\"", shown.escape_ascii())?;
        if rest.is_empty() { Ok(()) } else { write!(f, ".. {} more", rest.len()) }
    }
}

impl Debug for Bytes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// A number with a noun whose plural ends in "s": `1 event`, `2 events`.
pub(crate) struct Count(pub(crate) u64, pub(crate) &'static str);

impl Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(number, noun) = self;
        write!(f, "{number} {noun}{}", if *number == 1 { "" } else { "s" })
    }
}
