//! The agent's config file.

use std::fs::File;
use std::path::Path;

use serde::Deserialize;
use toml::de::Error;
use toml::{Deserializer, Spanned};

use super::error::SettingsError;
use super::options::AgentOptions;
use crate::util::text::decode;

/// The Jaro similarity above which a setting is suggested for an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// Reads the config file. An error names its line.
pub(super) fn read(file: &Path) -> Result<AgentOptions, SettingsError> {
    let text = read_text(file)?;
    let before = |offset: usize| &text[..text.floor_char_boundary(offset)];
    let fault = |offset, message| {
        let line = before(offset).split('\n').count();
        SettingsError::File { file: file.into(), line, message }
    };
    if text.trim_start().starts_with('{') {
        let message = "the config file must be TOML, not JSON, as in cluster = \"orders\"";
        return Err(fault(0, message.into()));
    }
    let offset_of = |error: &Error| error.span().map_or(0, |span| span.start);
    let document = Deserializer::parse(&text).map_err(|error| {
        let offset = offset_of(&error);
        fault(offset, explain_syntax(&error, before(offset)))
    })?;
    let settings = AgentOptions::deserialize(document)
        .map_err(|error| fault(offset_of(&error), explain_entry(error)))?;
    // Tags are public, so a misplaced token would leak to all members.
    if let Some(tag) = settings.file_tags.keys().find(|tag| tag.get_ref() == "token") {
        let message = "`token`: use --tag to set a tag with this name; if you meant the setting, \
                       move it above [tags]";
        return Err(fault(tag.span().start, message.into()));
    }
    Ok(settings)
}

/// Returns the tags that are named like a setting, and may be one that was written below `[tags]`.
pub(super) fn ambiguous_tags(file: &AgentOptions) -> Vec<String> {
    let keys = file.file_tags.keys().map(Spanned::get_ref);
    // The node's name works in both places.
    keys.filter(|key| *key != "name" && AgentOptions::has_setting(key)).cloned().collect()
}

/// Reads a hand-written text file.
pub(super) fn read_text(file: &Path) -> Result<String, SettingsError> {
    let text = File::open(file).and_then(decode);
    text.map_err(|source| SettingsError::Unreadable { file: file.into(), source })
}

/// Describes a syntax error, given the text before it.
fn explain_syntax(error: &Error, before: &str) -> String {
    let mut message = error.message().to_owned();
    let line = before.rsplit('\n').next().unwrap_or_default();
    let Some((key, value)) = line.split_once('=') else { return message };
    // Anything else before `=` may be a part of a secret.
    if AgentOptions::has_setting(key.trim()) {
        message = format!("`{}`: {message}", key.trim());
    }
    // The parser takes an unquoted word for a misspelt number or boolean.
    if !value.contains(['"', '\'']) {
        message += "; strings need quotes, and a boolean is `true` or `false`";
    }
    message
}

/// Describes an entry that has an unknown name or an invalid value.
fn explain_entry(mut error: Error) -> String {
    // With its input, the error would quote the line, which may hold a secret.
    error.set_input(None);
    let message = error.to_string().trim().replace('\n', " ");
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message };
    if let Some(unknown) = found.strip_prefix("unknown field ") {
        return match most_similar(unknown, expected.trim_prefix("one of ")) {
            Some(name) => format!("{found}: did you mean {name}?"),
            None => format!("{found}: `gossip agent --help` lists the settings"),
        };
    }
    if !found.starts_with("invalid ") {
        return message;
    }
    // Serde quotes the value, as in "invalid type: integer `5`", and has its own terms for TOML's types.
    let kind = found.split(['`', '"']).next().unwrap_or_default().trim_end();
    let expected = expected
        .replace("a string", "a string with quotes")
        .replace("a sequence", "a list such as [\"a\"]")
        .replace("a map", "a table such as { zone = \"a\" }")
        .replace("usize", "a whole number");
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
        std::fs::write(file.path(), text).unwrap();
        let error = read(file.path()).unwrap_err().to_string();
        error.strip_prefix(&format!("{}, ", file.path().display())).unwrap().to_string()
    }

    #[test]
    fn errors_name_line_setting_and_remedy() {
        for (text, ending) in [
            ("port = 5", "`port`: `gossip agent --help` lists the settings"),
            ("data_dir = \"a\"", "`data_dir`: did you mean `data-dir`?"),
            ("nam = \"a\"", "`nam`: did you mean `name`?"),
            ("tags.api = 8080", "expected a string with quotes in `tags.api`"),
            ("join = \"a\"", "expected a list such as [\"a\"] in `join`"),
            ("tags = [\"a=b\"]", "expected a table such as { zone = \"a\" } in `tags`"),
            ("keys-max = \"5\"", "expected a whole number in `keys-max`"),
            ("seal = \"often\"", "must be `plain`, `prefer` or `require` in `seal`"),
        ] {
            let error = fault(&format!("# Zürich\n{text}"));
            assert!(error.starts_with("line 2: ") && error.ends_with(ending), "{error}");
        }
    }

    #[test]
    fn only_unquoted_value_gets_advice_on_quotes() {
        for (name, value) in [("name", "node1"), ("discover", "no"), ("join", "[10.0.0.1]")] {
            let error = fault(&format!("{name} = {value}"));
            assert!(error.starts_with(&format!("line 1: `{name}`: ")), "{error}");
            assert!(error.contains("need quotes"), "{error}");
        }
        for text in ["tcp = true\ntcp = true", "cluster: a", r#"key-file = "C:\keys""#] {
            assert!(!fault(text).contains("need quotes"), "{text}");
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
            std::fs::write(file.path(), text).unwrap();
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
            std::fs::write(file.path(), bytes).unwrap();
            assert_eq!(read(file.path()).unwrap().name.as_deref(), Some("Zürich"));
        }
        for bom in ["", "\u{feff}"] {
            std::fs::write(file.path(), [bom.as_bytes(), b"name = \"Z\xfcrich\""].concat())
                .unwrap();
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
        let text = std::fs::read_to_string(file).unwrap();
        let is_setting = |line: &&str| line.contains(" = ") || line.starts_with('[');
        let settings = text.lines().filter_map(|line| line.strip_prefix("# ")).filter(is_setting);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), settings.collect::<Vec<_>>().join("\n")).unwrap();
        assert!(!read(file.path()).unwrap().join.is_empty());
    }
}
