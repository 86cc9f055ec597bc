//! `Display` and `Debug` for members.

use core::fmt::{self, Debug, Display};

use super::tags::is_tags;
use super::{Member, Status};
use crate::util::text::Bytes;

/// Formats the member on one line, such as `2f02fd80 is up, at 127.0.0.1:7946, zone="a" port="8080"`.
///
/// Metadata that does not hold tags appears as `meta b"zone=a"`, truncated to 64 bytes.
impl<A: Debug> Display for Member<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_line(f, format_args!(""))
    }
}

impl<A: Debug> Member<A> {
    /// Formats the member on one line, with `change` (such as ` joined and`) before its status.
    pub(crate) fn write_line(
        &self,
        f: &mut fmt::Formatter<'_>,
        change: fmt::Arguments<'_>,
    ) -> fmt::Result {
        write!(f, "{:.8}{change} ", self.id)?;
        match self.status() {
            Status::Left => f.write_str("has left")?,
            status => write!(f, "is {status}")?,
        }
        write!(f, ", at {:?}", self.address())?;
        if !is_tags(self.meta()) {
            return write!(f, ", meta {}", Bytes(self.meta()));
        }
        let mut separator = ",";
        for (key, value) in self.tags() {
            write!(f, "{separator} {}={value:?}", key.escape_debug())?;
            separator = "";
        }
        Ok(())
    }
}

/// Shows the main fields, with the id truncated to eight digits and the metadata to 64 bytes.
impl<A: Debug> Debug for Member<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member")
            .field("id", &format_args!("{:.8}..", self.id))
            .field("status", &self.status())
            .field("address", self.address())
            .field("meta", &Bytes(self.meta()))
            .field("incarnation", &format_args!("{}", self.incarnation()))
            .field("accusers", &self.accusers())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::ToString;

    use super::*;
    use crate::id::ShortId;
    use crate::member::{Accusation, Level, Meta};
    use crate::membership::testing::claim;
    use crate::{Changes, Event, MemberEvent, NodeId};

    fn member(meta: &[u8]) -> Member<u32> {
        let mut claim = claim(7, 3);
        claim.meta = Meta::from(meta);
        Member::new(NodeId::from_u128(0x2f02_fd80 << 96), claim)
    }

    #[test]
    fn member_is_displayed_on_one_line() {
        for (meta, text) in [
            (b"".as_slice(), "2f02fd80 is up, at 7"),
            (b"zone\n", r#"2f02fd80 is up, at 7, meta b"zone\n""#),
            (
                b"\xfftag\xffport\xff1\xffzone\xff\x1b",
                r#"2f02fd80 is up, at 7, port="1" zone="\u{1b}""#,
            ),
        ] {
            assert_eq!(member(meta).to_string(), text);
        }
        let long = member(&[b'z'; 512]);
        assert!(long.to_string().ends_with("zz\".. 448 more"), "{long}");
        let debug = r#"Member { id: 2f02fd80.., status: Up, address: 7, meta: b"a", incarnation: 1-00000000.3, accusers: 0 }"#;
        assert_eq!(format!("{:?}", member(b"a")), debug);
    }

    #[test]
    fn events_display_change_and_status() {
        let mut suspect = member(b"");
        let accusation = Accusation::new(suspect.incarnation(), Level::Suspect, ShortId(1));
        suspect.accuse(&accusation);
        let changes = Changes { meta: true, address: true, ..Changes::default() };
        for (event, text) in [
            (MemberEvent::Up { member: member(b"") }, "2f02fd80 joined and is up, at 7"),
            (
                MemberEvent::Updated { member: member(b""), changes },
                "2f02fd80 changed its address, changed its metadata and is up, at 7",
            ),
            (
                MemberEvent::Suspected { member: suspect },
                "2f02fd80 stopped responding and is suspect, at 7",
            ),
            (MemberEvent::Forgotten { id: member(b"").id }, "2f02fd80 is forgotten"),
        ] {
            assert_eq!(Event::Member(event).to_string(), text);
        }
    }
}
