//! The agent's config file.

use std::fs;
use std::path::Path;

use serde::Deserialize;
use toml::de::{DeTable, Error};
use toml::{Deserializer, Spanned};

use super::error::SettingsError;
use super::options::AgentOptions;
use crate::util::text::decode;

/// The Jaro similarity above which a setting is suggested for an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// Reads the config file. An error names its line.
pub(super) fn read(file: &Path) -> Result<AgentOptions, SettingsError> {
    let text = read_text(file)?;
    let fault = |offset: usize, message| {
        let line = 1 + text.bytes().take(offset).filter(|&it| it == b'\n').count();
        SettingsError::File { file: file.into(), line, message }
    };
    if text.trim_start().starts_with('{') {
        let message = "the config file must be TOML, not JSON, as in cluster = \"orders\"";
        return Err(fault(0, message.into()));
    }
    let offset_of = |error: &Error| error.span().map_or(0, |span| span.start);
    let document = DeTable::parse(&text).map_err(|error| {
        let offset = offset_of(&error);
        fault(offset, explain_syntax(&error, line_at(&text, offset)))
    })?;
    let tags = document.get_ref().get("tags").and_then(|tags| tags.get_ref().as_table());
    for (key, value) in tags.into_iter().flatten() {
        let advice = match key.get_ref().as_ref() {
            // Tags are public, so a misplaced token would leak to all members.
            "token" => "use --tag to set a tag with this name",
            name if AgentOptions::has_setting(name) && !value.get_ref().is_str() => {
                "a tag's value must be a string with quotes"
            }
            _ => continue,
        };
        let message = format!("`{key}`: {advice}; if you meant the setting, move it above [tags]");
        return Err(fault(key.span().start, message));
    }
    AgentOptions::deserialize(Deserializer::from(document))
        .map_err(|error| fault(offset_of(&error), explain_entry(error)))
}

/// Returns the tags that are named like a setting, and may be one that was written below `[tags]`.
pub(super) fn ambiguous_tags(file: &AgentOptions) -> Vec<String> {
    let keys = file.file_tags.keys().map(Spanned::get_ref);
    // The node's name works in both places.
    keys.filter(|key| *key != "name" && AgentOptions::has_setting(key)).cloned().collect()
}

/// Reads a hand-written text file.
pub(super) fn read_text(file: &Path) -> Result<String, SettingsError> {
    let text = fs::read(file).and_then(|bytes| decode(&bytes));
    text.map_err(|source| SettingsError::Unreadable { file: file.into(), source })
}

fn line_at(text: &str, offset: usize) -> &str {
    let start = text[..text.floor_char_boundary(offset)].rfind('\n').map_or(0, |end| end + 1);
    text[start..].lines().next().unwrap_or_default()
}

/// Describes a syntax error in a line.
fn explain_syntax(error: &Error, line: &str) -> String {
    let message = match error.message().split(',').next() {
        // The parser takes `no` for a misspelt `nan`, and an address for a malformed number.
        Some("invalid float" | "invalid boolean") => {
            "expected true, false, a number or a string with quotes"
        }
        _ => error.message(),
    };
    match line.split_once('=').map(|(key, _)| key.trim()) {
        // Anything else before `=` may be a part of a secret.
        Some(key) if AgentOptions::has_setting(key) => format!("`{key}`: {message}"),
        _ => message.into(),
    }
}

/// Describes an entry that has an unknown name or an invalid value.
fn explain_entry(mut error: Error) -> String {
    // With its input, the error would quote the line, which may hold a secret. Without, it names the entry.
    error.set_input(None);
    let message = reword(error.message());
    match error.to_string().trim_end().rsplit_once("\nin ") {
        Some((_, entry)) => format!("{entry}: {message}"),
        None => message,
    }
}

/// Rewords serde's messages, which list all settings, quote the value, and have their own terms for TOML's types.
fn reword(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message.into() };
    if let Some(unknown) = found.strip_prefix("unknown field ") {
        return match most_similar(unknown, expected.trim_prefix("one of ")) {
            Some(name) => format!("{found}: did you mean {name}?"),
            None => format!("{found}: `gossip agent --help` lists the settings"),
        };
    }
    if !found.starts_with("invalid ") {
        return message.into();
    }
    let kind = found.split(['`', '"']).next().unwrap_or_default().trim_end();
    let expected = match expected {
        "a string" => "a string with quotes",
        "a sequence" => "a list, as in join = [\"10.0.0.1\"]",
        "a map" => "a table, as in tags = { zone = \"a\" }",
        "usize" => "a positive integer without quotes",
        other => other,
    };
    format!("{kind}, expected {expected}")
}

/// Returns the one of the comma-separated names that is closest to an unknown name, if any is close.
fn most_similar<'a>(unknown: &str, names: &'a str) -> Option<&'a str> {
    let similarity = |name: &str| strsim::jaro(unknown.trim_matches('`'), name.trim_matches('`'));
    let closest = names.split(", ").max_by(|a, b| similarity(a).total_cmp(&similarity(b)))?;
    (similarity(closest) > MIN_SIMILARITY).then_some(closest)
}

#[cfg(test)]
mod tests {
    use gossip_tokio::seal::SealMode;

    use super::*;

    fn fault(text: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), text).unwrap();
        let error = read(file.path()).unwrap_err().to_string();
        error.strip_prefix(&format!("{}, ", file.path().display())).unwrap().to_string()
    }

    #[test]
    fn errors_name_line_setting_and_remedy() {
        for (text, name, ending) in [
            ("port = 5", "port", "`gossip agent --help` lists the settings"),
            ("data_dir = \"a\"", "data_dir", "did you mean `data-dir`?"),
            ("nam = \"a\"", "nam", "did you mean `name`?"),
            ("tags.api = 8080", "tags.api", "expected a string with quotes"),
            ("tags.usize = 1", "tags.usize", "expected a string with quotes"),
            ("tags.join = [\"a\"]", "join", "move it above [tags]"),
            ("join = \"a\"", "join", "as in join = [\"10.0.0.1\"]"),
            ("tags = [\"a=b\"]", "tags", "as in tags = { zone = \"a\" }"),
            ("keys-max = \"5\"", "keys-max", "without quotes"),
            ("seal = \"often\"", "seal", "must be `plain`, `prefer` or `require`"),
            ("tcp = true", "tcp", "duplicate key"),
        ] {
            let error = fault(&format!("tcp = true # Zürich\n{text}"));
            assert!(error.starts_with("line 2: ") && error.ends_with(ending), "{error}");
            assert!(error.contains(&format!("`{name}`: ")), "{error}");
        }
    }

    #[test]
    fn only_unquoted_value_gets_advice_on_quotes() {
        let unquoted = ["name = node1", "name = test", "tcp = no", "join = [\n10.0.0.1:1]"];
        for text in unquoted {
            assert!(fault(text).ends_with("a string with quotes"), "{text}");
        }
        for text in ["keys-max = 1,000", "cluster: a", "name == \"a\"", r#"name = "C:\keys""#] {
            assert!(!fault(text).contains("quote"), "{text}");
        }
    }

    #[test]
    fn errors_print_no_secret() {
        for text in [
            "token = 271828",
            "token = 271828.5",
            "token = 271828182845904523536028",
            "token = a271828",
            "token = \"271828",
            "token = [\"271828\"]",
            "token: 271828",
            "a271828==",
            "token = \"271828\"\ntoken = \"271828\"",
            "tokn = \"271828\"",
            "[tags]\ntoken = 271828",
            "handlers = \"member-up=notify 271828\"",
            "health = \"api=exec:check 271828\"",
        ] {
            let error = fault(text);
            assert!(!error.contains("271828"), "{error}");
        }
    }

    #[test]
    fn options_that_are_not_settings_are_unknown_fields() {
        for name in ["config", "check", "file-tags", "file-health"] {
            assert!(fault(&format!("{name} = true")).contains("unknown field"), "{name}");
        }
    }

    #[test]
    fn token_below_tags_is_refused() {
        let below = fault("cluster = \"a\"\n[tags]\nzone = \"a\"\n\ntoken = \"x\"\n");
        let advice =
            "use --tag to set a tag with this name; if you meant the setting, move it above [tags]";
        assert_eq!(below, format!("line 5: `token`: {advice}"));
    }

    #[test]
    fn other_settings_below_tags_are_ambiguous_tags() {
        let all = include_str!("../../tests/stored/agent.toml").lines();
        let names = all.filter_map(|line| line.split_once(" = ")).map(|(name, _)| name);
        let names = names.filter(|name| !["name", "zone", "token"].contains(name));
        let others = ["dns", "Token", "KEY_FILE", "GOSSIP_KEY_FILE", "--key-file", "tag", "tags"];
        let file = tempfile::NamedTempFile::new().unwrap();
        for name in names.chain(others) {
            let text = format!("[tags]\nname = \"a\"\nzone = \"a\"\n{name} = \"x\"\n");
            fs::write(file.path(), text).unwrap();
            assert_eq!(ambiguous_tags(&read(file.path()).unwrap()), [name]);
        }
    }

    #[test]
    fn json_file_is_explained() {
        let json = fault("{\n  \"node_name\": \"a\"\n}");
        assert_eq!(
            json,
            "line 1: the config file must be TOML, not JSON, as in cluster = \"orders\""
        );
    }

    #[test]
    fn file_is_read_in_utf8_or_utf16() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}name = \"Zürich\"\r\n";
        let utf16 = |to_bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(to_bytes).collect();
        for bytes in [Vec::from(text), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            fs::write(file.path(), bytes).unwrap();
            assert_eq!(read(file.path()).unwrap().name.as_deref(), Some("Zürich"));
        }
        for bom in ["", "\u{feff}"] {
            fs::write(file.path(), [bom.as_bytes(), b"name = \"Z\xfcrich\""].concat()).unwrap();
            let error = gossip_tokio::Report(&read(file.path()).unwrap_err()).to_string();
            assert!(error.ends_with("save it as UTF-8"), "{error}");
        }
    }

    #[test]
    fn stored_config_file_opens_whole() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/agent.toml");
        let file = read(&path).unwrap();
        assert_eq!((file.name.as_deref(), file.seal), (Some("anna"), Some(SealMode::Prefer)));
        assert_eq!((file.join.len(), file.handlers.len(), file.file_tags.len()), (1, 1, 1));
        assert!(file.learn_keys == Some(true) && file.data_dir.is_some() && file.token.is_some());
    }

    #[test]
    fn packaged_file_has_real_settings() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/agent.toml");
        let text = fs::read_to_string(file).unwrap();
        let is_setting = |line: &&str| line.contains(" = ") || line.starts_with('[');
        let settings = text.lines().filter_map(|line| line.strip_prefix("# ")).filter(is_setting);
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), settings.collect::<Vec<_>>().join("\n")).unwrap();
        assert!(!read(file.path()).unwrap().join.is_empty());
    }
}
