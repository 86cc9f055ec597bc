//! The file format of `gossip kv export`, and that of `consul kv export`, which can be imported too.
//!
//! Each is one JSON value, so a truncated file is invalid wherever it was cut, and line endings do not matter.

use std::fmt;
use std::io::{self, Read};

use base64ct::{Base64, Encoding};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::api_types::SharedKey;
use crate::util::text::{sanitize_json, to_utf8};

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

/// An element of the array that Consul exports.
#[derive(Deserialize)]
struct ConsulEntry {
    key: String,
    /// A number that Consul stores beside the value. It also tells this form from a list whose values are not base64.
    flags: u64,
    /// In base64.
    value: String,
}

/// The keys to import.
#[derive(Default)]
pub(super) struct Import {
    pub(super) keys: Vec<SharedKey>,
    /// The number of Consul's keys with flags, which have no counterpart here.
    pub(super) flagged: usize,
}

impl<'de> Deserialize<'de> for Import {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for Import {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, object: A) -> Result<Self, A::Error> {
        let export = Export::deserialize(MapAccessDeserializer::new(object))?;
        Ok(Self { keys: export.keys, ..self })
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<Self, A::Error> {
        while let Some(ConsulEntry { key, flags, value }) = array.next_element()? {
            let value = Base64::decode_vec(&value)
                .map_err(|_| A::Error::custom(format!("the value of `{key}` is not base64")))?;
            self.flagged += usize::from(flags != 0);
            self.keys.push(SharedKey {
                key: key.as_bytes().into(),
                value: value[..].into(),
                ttl_ms: None,
            });
        }
        Ok(self)
    }
}

pub(super) fn write(keys: Vec<SharedKey>) -> String {
    let export = Export { format: Format::V1, keys };
    sanitize_json(&serde_json::to_string_pretty(&export).expect("keys are JSON"))
}

pub(super) fn read(input: impl Read) -> io::Result<Import> {
    serde_json::from_reader(to_utf8(input)).map_err(|error| {
        let cause = if error.is_eof() {
            "it is truncated, empty, or a stream of more than 2 GiB"
        } else {
            "it is not a valid export of gossip or Consul in UTF-8, or needs a newer release of gossip"
        };
        io::Error::other(format!("{cause}: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::to_value;

    use super::*;
    use crate::api_types::max_import_len;
    use crate::util::mutations::mutations;

    const STORED: &str = include_str!("../../../tests/stored/keys-export-1.json");

    #[test]
    fn largest_export_fits_into_an_import() {
        let export_len = |value: &[u8]| {
            let key =
                SharedKey { key: b"\0"[..].into(), value: value.into(), ttl_ms: Some(u64::MAX) };
            write(vec![key]).len()
        };
        let per_key = export_len(b"");
        let per_byte = export_len(b"\0") - per_key;
        let mut limits = gossip_core::Config::lan().keys;
        for (max, max_bytes) in [(limits.max, limits.max_bytes), (1 << 24, 1 << 26), (8, 1 << 40)] {
            limits.max = max;
            limits.max_bytes = max_bytes;
            let largest = (per_key * max as usize + per_byte * max_bytes) / 8 * 9;
            assert!(largest <= max_import_len(&limits), "{limits:?}");
        }
    }

    #[test]
    fn stored_file_is_written_again_unchanged() {
        assert_eq!(write(read(STORED.as_bytes()).unwrap().keys), STORED.trim_end());
    }

    #[test]
    fn truncation_is_detected_at_every_byte() {
        for len in 0..STORED.trim_end().len() {
            let error = read(&STORED.as_bytes()[..len]).err().expect("an error");
            assert!(error.to_string().starts_with("it is truncated"), "{len}: {error}");
        }
    }

    #[test]
    fn export_of_consul_is_decoded() {
        let file = r#"[
            {"key": "shop/", "flags": 0, "value": ""},
            {"key": "shop/limit", "flags": 7, "value": "NTAw", "namespace": "default"},
            {"key": "shop/logo", "flags": 0, "value": "/wA="}
        ]"#;
        let Import { keys, flagged } = read(file.as_bytes()).unwrap();
        let decode = |it: SharedKey| (it.key.decode().unwrap(), it.value.decode().unwrap());
        let expected = [("shop/", &b""[..]), ("shop/limit", b"500"), ("shop/logo", b"\xff\0")];
        assert_eq!(
            Vec::from_iter(keys.into_iter().map(decode)),
            expected.map(|(key, value)| (key.into(), value.into()))
        );
        assert_eq!(flagged, 1);
    }

    #[test]
    fn other_array_is_refused() {
        for (file, reason) in [
            (r#"[{"key": "a", "value": "text"}]"#, "missing field `flags`"),
            (r#"[{"key": "a", "flags": 0, "value": "a b"}]"#, "the value of `a` is not base64"),
            (r#"[{"key": "a", "flags": 0, "value": ""}"#, "it is truncated"),
        ] {
            let error = read(file.as_bytes()).err().expect("an error").to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    proptest! {
        #[test]
        fn any_file_is_refused_or_survives_a_round_trip(file in mutations(Just(STORED.to_owned()))) {
            if let Ok(Import { keys, .. }) = read(&file[..]) {
                let expected = to_value(&keys)?;
                let again = read(write(keys).as_bytes())?.keys;
                prop_assert_eq!(to_value(again)?, expected);
            } else {
                prop_assert!(file != STORED.as_bytes(), "a valid file was refused");
            }
        }
    }
}
