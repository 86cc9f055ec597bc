//! Deserializers for config file entries that have a syntax of their own.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::AgentOptions;
use crate::settings::health_check::Check;

/// Parses a string as its flag would.
pub(super) fn parse_some<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map(Some).map_err(D::Error::custom)
}

/// Parses a list of strings as a repeated flag would.
pub(super) fn parse_all<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    let texts = Vec::<String>::deserialize(deserializer)?;
    texts.iter().map(|text| text.parse().map_err(D::Error::custom)).collect()
}

/// Parses health checks from a list like `handlers`, or a table like `tags`.
pub(super) fn checks<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Check>, D::Error> {
    deserializer.deserialize_any(Checks(Vec::new()))
}

struct Checks(Vec<Check>);

impl<'de> Visitor<'de> for Checks {
    type Value = Vec<Check>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a list, as in health = [\"api=tcp:127.0.0.1:8080\"]")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Vec<Check>, A::Error> {
        while let Some(text) = list.next_element::<String>()? {
            self.0.push(text.parse().map_err(A::Error::custom)?);
        }
        Ok(self.0)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut table: A) -> Result<Vec<Check>, A::Error> {
        while let Some((tag, probe)) = table.next_entry::<String, String>()? {
            let advice = if AgentOptions::has_setting(&tag) {
                "; if you meant the setting, move it above [health]"
            } else {
                ""
            };
            let check = Check::new(&tag, &probe);
            self.0.push(check.map_err(|error| A::Error::custom(format!("{error}{advice}")))?);
        }
        Ok(self.0)
    }
}
