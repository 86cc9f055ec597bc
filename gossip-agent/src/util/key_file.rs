//! The forms of a key file.

use gossip_tokio::KeyRing;
use gossip_tokio::seal::{ParseKeyRingError, ParseSealKeyError, SealError};

/// The reason why a text is no key file. It never quotes the text, which may be secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyFileError {
    #[error(transparent)]
    Lines(#[from] ParseKeyRingError),
    #[error("line {0}: expected a JSON array of strings, as in Serf's keyring file")]
    Json(usize),
    #[error("key {0} of the JSON array: {1}")]
    JsonKey(usize, ParseSealKeyError),
    #[error(transparent)]
    Ring(#[from] SealError),
}

/// Parses one key per line, or the JSON array of Serf's keyring file. In both, the primary key is the first.
pub(crate) fn parse(text: &str) -> Result<KeyRing, KeyFileError> {
    if !text.trim_start().starts_with('[') {
        return Ok(text.parse()?);
    }
    let texts: Vec<String> =
        serde_json::from_str(text).map_err(|error| KeyFileError::Json(error.line()))?;
    let mut keys = Vec::new();
    for (number, text) in (1..).zip(texts) {
        keys.push(text.parse().map_err(|error| KeyFileError::JsonKey(number, error))?);
    }
    Ok(KeyRing::new(keys)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=";
    const SECOND: &str = "CAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAg=";

    #[test]
    fn keyring_of_serf_equals_its_lines() {
        let json = format!("\r\n[\r\n  \"{FIRST}\",\r\n  \"{SECOND}\"\r\n]");
        assert_eq!(parse(&json).unwrap(), parse(&format!("{FIRST}\n{SECOND}")).unwrap());
    }

    #[test]
    fn errors_name_the_place_but_no_key() {
        for (text, start) in [
            (format!("[\"{FIRST}\",\n{SECOND}]"), "line 2: expected a JSON array"),
            // Before 0.8.4, `serf keygen` made keys of 16 bytes.
            (format!("[\"{FIRST}\", \"BwcHBwcHBwcHBwcHBwcHBw==\"]"), "key 2 of the JSON array: "),
            ("[]".into(), "there is no encryption key"),
        ] {
            let error = parse(&text).unwrap_err().to_string();
            assert!(error.starts_with(start) && !error.contains("BwcH"), "{error}");
        }
    }
}
