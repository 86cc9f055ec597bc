//! Bytes as text.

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
