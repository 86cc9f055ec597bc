//! Command input: files, standard input and tag arguments.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::api_types::Bytes;
use crate::client::{CliError, CliResult};
use crate::util::text::decode;

/// Reads an argument that may be `-`, for the standard input.
pub(crate) fn argument(text: String) -> CliResult<Vec<u8>> {
    if text == "-" { read(Path::new("-")) } else { Ok(text.into_bytes()) }
}

/// Opens a file, or the standard input for `-`.
pub(crate) fn open(path: &Path) -> CliResult<Box<dyn Read>> {
    if path == Path::new("-") {
        return Ok(Box::new(std::io::stdin()));
    }
    Ok(Box::new(File::open(path).map_err(|error| unreadable(path, &error))?))
}

/// Reads a file, or the standard input for `-`. Stops one byte after the limit, since the input may be endless.
fn read(path: &Path) -> CliResult<Vec<u8>> {
    let mut bytes = Vec::new();
    let limit = Bytes::MAX_LEN;
    let mut input = open(path)?.take(limit as u64 + 1);
    input.read_to_end(&mut bytes).map_err(|error| unreadable(path, &error))?;
    if bytes.len() > limit {
        return Err(CliError::Refused(format!(
            "the input is larger than the limit of {limit} bytes"
        )));
    }
    Ok(bytes)
}

/// Reads a text from a file, or from the standard input for `-`.
pub(crate) fn read_text(path: &Path) -> CliResult<String> {
    // A file of this size is the wrong argument, not a value that the agent would refuse.
    let bytes = read(path).map_err(|error| CliError::Usage(error.to_string()))?;
    decode(&bytes).map_err(|error| unreadable(path, &error))
}

pub(crate) fn unreadable(path: &Path, error: &std::io::Error) -> CliError {
    CliError::Usage(format!("cannot read {}: {error}", path.display()))
}

/// Reads `KEY=VALUE` pairs.
pub(crate) fn pairs(texts: &[String]) -> CliResult<BTreeMap<String, String>> {
    let pair = |text: &String| match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => {
            Err(CliError::Usage(format!("invalid tag `{text}`: expected KEY=VALUE, as in zone=a")))
        }
    };
    texts.iter().map(pair).collect()
}

/// Reads tag filters: `KEY=VALUE`, or `KEY` for any value. The last value of a key counts.
pub(crate) fn tag_filters(texts: &[String]) -> CliResult<BTreeMap<String, Option<String>>> {
    let (keys, with_values): (Vec<_>, Vec<_>) =
        texts.iter().cloned().partition(|text| !text.is_empty() && !text.contains('='));
    let with_values = pairs(&with_values)?.into_iter().map(|(key, value)| (key, Some(value)));
    Ok(keys.into_iter().map(|key| (key, None)).chain(with_values).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_filter_needs_no_value() {
        let filters = tag_filters(&["a=1", "a", "b", "c="].map(Into::into)).unwrap();
        let values: Vec<_> = filters.values().map(Option::as_deref).collect();
        assert_eq!(values, [Some("1"), None, Some("")]);
        assert!(tag_filters(&[String::new()]).is_err());
    }

    #[test]
    fn tags_without_a_key_are_refused() {
        assert_eq!(pairs(&["a=b=c".to_owned()]).unwrap()["a"], "b=c");
        for text in ["zone", "=a"] {
            assert_eq!(pairs(&[text.to_owned()]).unwrap_err().code(), 2, "{text}");
        }
    }
}
