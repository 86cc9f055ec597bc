//! Edits genuine messages in transit. This reaches handlers that ignore whatever matches no open exchange.

use crate::forge::{ENVELOPE, Forge, messages, put_message};

/// An edit of the next message of one kind.
#[derive(Clone, Debug)]
pub struct Tamper {
    pub kind: u8,
    /// The position in the body. A negative one counts from its end, where new versions append their fields.
    pub offset: i8,
    pub removed: usize,
    pub inserted: Vec<u8>,
}

impl Tamper {
    /// Returns the edited datagram or frame with a valid checksum, or `None` if it has no message of the kind.
    pub(crate) fn apply(&self, forge: Forge, packet: &[u8]) -> Option<Vec<u8>> {
        let target = messages(packet).position(|(kind, _)| kind == self.kind)?;
        let mut edited = packet[..ENVELOPE].to_vec();
        for (index, (kind, body)) in messages(packet).enumerate() {
            let mut body = body.to_vec();
            if index == target {
                let start = isize::from(self.offset).rem_euclid(body.len() as isize + 1) as usize;
                let end = body.len().min(start + self.removed);
                body.splice(start..end, self.inserted.iter().copied());
            }
            put_message(&mut edited, kind, &body);
        }
        Some(forge.checked(edited))
    }
}
