//! The agent's config file.

use std::fs::File;
use std::path::Path;

use serde::Deserialize;
use toml::{Deserializer, Spanned};

use super::error::SettingsError;
use super::options::AgentOptions;
use crate::util::text::decode;

/// The parser takes an unquoted word for a misspelt number or boolean, which hides the usual cause.
const SYNTAX_ADVICE: &str = "; in TOML, strings need quotes, and a boolean is `true` or `false`";

/// Reads the config file. An error names its line.
pub(super) fn read(file: &Path) -> Result<AgentOptions, SettingsError> {
    let text = read_text(file)?;
    let fault = |line, message| SettingsError::File { file: file.into(), line, message };
    let line_of = |offset: usize| 1 + text.bytes().take(offset).filter(|&it| it == b'\n').count();
    if text.trim_start().starts_with('{') {
        let message = "the config file must be TOML, not JSON, as in cluster = \"orders\"";
        return Err(fault(1, message.into()));
    }
    let invalid = |mut error: toml::de::Error, advice: &str| {
        let line = line_of(error.span().map_or(0, |span| span.start));
        // With its input, the error would quote the line, which may hold a secret.
        error.set_input(None);
        fault(line, without_value(&error.to_string().trim().replace('\n', " ")) + advice)
    };
    let document = Deserializer::parse(&text).map_err(|error| invalid(error, SYNTAX_ADVICE))?;
    let settings = AgentOptions::deserialize(document).map_err(|error| invalid(error, ""))?;
    // Tags are public, so a misplaced token would leak to all members.
    if let Some(tag) = settings.file_tags.keys().find(|tag| tag.get_ref() == "token") {
        let message = "`token`: use --tag to set a tag with this name; if you meant the setting, \
                       move it above [tags]";
        return Err(fault(line_of(tag.span().start), message.into()));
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

/// Removes the value, which may be a secret, from an error such as "invalid type: integer `5`, expected a string".
fn without_value(message: &str) -> String {
    match message.rsplit_once(", expected ") {
        Some((found, expected)) if message.starts_with("invalid ") => {
            let kind = found.split(['`', '"']).next().unwrap_or_default().trim_end();
            format!("{kind}, expected {expected}")
        }
        _ => message.into(),
    }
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
    fn errors_name_line_and_field() {
        let unknown = fault("name = \"a\"\nport = 5\n");
        assert!(unknown.starts_with("line 2: unknown field `port`, expected"), "{unknown}");
        assert_eq!(
            fault("[tags] # last\njoin = [\"a:7946\"]\n"),
            "line 2: invalid type: sequence, expected a string in `tags.join`"
        );
        assert_eq!(
            fault("\n\nseal = \"often\"\n"),
            "line 3: the encryption mode must be `plain`, `prefer` or `require` in `seal`"
        );
    }

    #[test]
    fn unquoted_value_gets_advice() {
        for text in ["name = node1", "discover = no", "bind = 0.0.0.0:7946", "join = [10.0.0.1]"] {
            let error = fault(text);
            assert!(error.starts_with("line 1: ") && error.ends_with(SYNTAX_ADVICE), "{error}");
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
