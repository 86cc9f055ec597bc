//! The files of `tests/vectors`, as tests compare them with the code.

use alloc::string::String;
use alloc::vec::Vec;
use std::format;

use super::{Writer, frames, open};
use crate::id::ShortId;
use crate::util::hash::ClusterMark;

/// Parses a vector: two hexadecimal digits per byte, up to a `#` in each line.
pub(crate) fn parse(vector: &str) -> Vec<u8> {
    let bytes = vector.lines().flat_map(|line| line.split('#').next().unwrap().split_whitespace());
    bytes.map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x} ")).collect()
}

/// Asserts that `write` produces the vector, envelope included. Returns the bytes of its messages.
pub(crate) fn check_written(
    vector: &str,
    mark: ClusterMark,
    sender: ShortId,
    write: impl FnOnce(&mut Writer<'_>),
) -> Vec<u8> {
    let expected = parse(vector);
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, mark, sender);
    write(&mut writer);
    let (len, sent) = writer.finish();
    assert_eq!(
        hex(&buf[..len]),
        hex(&expected),
        "the bytes written (left) differ from the vector: \
         bytes on the wire change only with wire::VERSION"
    );
    let (read, messages) = open(&expected, mark).unwrap();
    assert_eq!(read, sender);
    assert_eq!(
        sent.iter().map(|(_, count)| *count as usize).sum::<usize>(),
        frames(messages).count()
    );
    messages.into()
}
