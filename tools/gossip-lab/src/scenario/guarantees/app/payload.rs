//! Payloads that name their operation, and whose every byte can be verified.

use std::sync::LazyLock;

const HEADER: usize = size_of::<u32>();

/// The period of the filler. It is prime, so that a misplaced fragment shows.
const PERIOD: usize = 251;

static FILLER: LazyLock<Vec<u8>> =
    LazyLock::new(|| (0..(1 << 20) + PERIOD).map(|index| (index % PERIOD) as u8).collect());

fn filler(operation: usize, size: usize) -> &'static [u8] {
    &FILLER[operation % PERIOD..][..size - HEADER]
}

pub(super) fn encode(operation: usize, size: usize) -> Vec<u8> {
    [&(operation as u32).to_le_bytes(), filler(operation, size)].concat()
}

/// Returns the operation of a payload. `size` gives the size that an operation has sent.
///
/// # Panics
///
/// Panics if the payload is damaged, which fails the run.
pub(super) fn decode(payload: &[u8], size: impl FnOnce(usize) -> usize) -> usize {
    let (header, rest) = payload.split_first_chunk().expect("a payload is truncated");
    let operation = u32::from_le_bytes(*header) as usize;
    assert!(rest == filler(operation, size(operation)), "a payload is damaged");
    operation
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "damaged")]
    fn swapped_fragments_are_detected() {
        let mut payload = encode(300, 3_004);
        assert_eq!(decode(&payload, |_| 3_004), 300);
        payload[HEADER..].rotate_left(1_000);
        decode(&payload, |_| 3_004);
    }
}
