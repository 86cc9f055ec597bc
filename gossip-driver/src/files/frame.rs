//! The frames of a [keys file](super::KeysFile#format).

use std::ops::Range;

use crc::{CRC_32_ISCSI, Crc, Table};

pub(super) static CHECKSUM: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

/// The size of a frame without its body.
pub(super) const HEADER: usize = 20;

/// An intact frame.
pub(super) struct Frame {
    pub(super) written_at: u64,
    /// The position of the body in the file.
    pub(super) body: Range<usize>,
}

/// Returns the frame with this body, for this offset in the file.
pub(super) fn encode(offset: u64, written_at: u64, body: &[&[u8]]) -> Vec<u8> {
    let len: usize = body.iter().map(|part| part.len()).sum();
    let mut digest = CHECKSUM.digest();
    body.iter().for_each(|part| digest.update(part));
    let mut frame = Vec::with_capacity(HEADER + len);
    frame.extend(u32::try_from(len).expect("a batch or page is below 4 GiB").to_le_bytes());
    frame.extend(written_at.to_le_bytes());
    frame.extend(digest.finalize().to_le_bytes());
    frame.extend(header_checksum(offset, &frame));
    body.iter().for_each(|part| frame.extend_from_slice(part));
    frame
}

/// Returns the frame at this offset, unless it is incomplete or damaged.
pub(super) fn decode(file: &[u8], offset: usize) -> Option<Frame> {
    let (header, rest) = file.get(offset..)?.split_first_chunk::<HEADER>()?;
    let (len, fields) = header.split_first_chunk()?;
    let (written_at, fields) = fields.split_first_chunk()?;
    let (body_checksum, own_checksum) = fields.split_first_chunk()?;
    let body = rest.get(..u32::from_le_bytes(*len) as usize)?;
    // The header is checked first, so that searching for a frame takes constant time per offset.
    let is_intact = own_checksum == header_checksum(offset as u64, &header[..HEADER - 4])
        && *body_checksum == CHECKSUM.checksum(body).to_le_bytes();
    let start = offset + HEADER;
    is_intact.then(|| Frame {
        written_at: u64::from_le_bytes(*written_at),
        body: start..start + body.len(),
    })
}

/// The checksum covers the offset, so that a value that contains a keys file does not look like frames of this one.
fn header_checksum(offset: u64, fields: &[u8]) -> [u8; 4] {
    let mut digest = CHECKSUM.digest();
    digest.update(&offset.to_le_bytes());
    digest.update(fields);
    digest.finalize().to_le_bytes()
}
