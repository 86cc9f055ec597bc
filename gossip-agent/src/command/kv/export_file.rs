//! The file format of `gossip kv export`.
//!
//! It is one JSON object, so a truncated file is invalid wherever it was cut, and line endings do not matter.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};

use crate::api_types::{MAX_IMPORT_LEN, SharedKey};
use crate::util::text::to_utf8;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Export {
    /// It comes first, so that a newer format is refused before its keys are parsed.
    format: Format,
    keys: Vec<SharedKey>,
}

/// The versions of the format. Later releases must read all of them, and `tests/stored` has a sample of each.
#[derive(Serialize, Deserialize)]
enum Format {
    #[serde(rename = "gossip-kv/1")]
    V1,
}

pub(super) fn write(keys: Vec<SharedKey>) -> String {
    serde_json::to_string_pretty(&Export { format: Format::V1, keys }).expect("keys are JSON")
}

pub(super) fn read(input: impl Read) -> io::Result<Vec<SharedKey>> {
    // The input may be endless.
    let input = to_utf8(input.take(MAX_IMPORT_LEN as u64));
    let export: Export = serde_json::from_reader(input).map_err(|error| {
        let cause = if error.is_eof() {
            "it is truncated, empty or larger than 2 GiB"
        } else {
            "it is not a valid export in UTF-8, or needs a newer release of gossip"
        };
        io::Error::other(format!("{cause}: {error}"))
    })?;
    Ok(export.keys)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::to_value;

    use super::*;
    use crate::util::mutations::mutations;

    const STORED: &str = include_str!("../../../tests/stored/keys-export-1.json");

    #[test]
    fn stored_file_is_written_again_unchanged() {
        assert_eq!(write(read(STORED.as_bytes()).unwrap()), STORED.trim_end());
    }

    #[test]
    fn truncation_is_detected_at_every_byte() {
        for len in 0..STORED.trim_end().len() {
            let error = read(&STORED.as_bytes()[..len]).err().expect("an error");
            assert!(error.to_string().starts_with("it is truncated"), "{len}: {error}");
        }
    }

    proptest! {
        #[test]
        fn any_file_is_refused_or_survives_a_round_trip(file in mutations(Just(STORED.to_owned()))) {
            if let Ok(keys) = read(&file[..]) {
                let expected = to_value(&keys)?;
                let again = read(write(keys).as_bytes())?;
                prop_assert_eq!(to_value(again)?, expected);
            } else {
                prop_assert!(file != STORED.as_bytes(), "a valid file was refused");
            }
        }
    }
}
