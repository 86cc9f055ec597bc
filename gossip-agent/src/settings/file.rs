//! The agent's config file.

use std::fs::File;
use std::io::read_to_string;
use std::path::Path;

use toml::Spanned;

use super::error::SettingsError;
use super::options::AgentOptions;
use crate::util::text::to_utf8;

/// The Jaro similarity above which a known key is suggested for an unknown one.
const MIN_SIMILARITY: f64 = 0.8;

/// Reads the config file. An error names its line.
pub(super) fn read(file: &Path) -> Result<AgentOptions, SettingsError> {
    let text = read_text(file)?;
    let fault = |line, message| SettingsError::File { file: file.into(), line, message };
    let line_of = |offset: usize| 1 + text.bytes().take(offset).filter(|&it| it == b'\n').count();
    if text.trim_start().starts_with('{') {
        let message = "the config file must be TOML, not JSON, as in cluster = \"orders\"";
        return Err(fault(1, message.into()));
    }
    let settings: AgentOptions = toml::from_str(&text).map_err(|error| {
        let line = line_of(error.span().map_or(0, |span| span.start));
        fault(line, explain_toml_error(&text, line, &error))
    })?;
    // Tags are public, so a misplaced token would leak to all members. Any other name gets at most a warning:
    // a new setting must not invalidate an existing file.
    if let Some(tag) = settings.file_tags.keys().find(|tag| tag.get_ref() == "token") {
        let message = format!("`token`: use --tag to set a tag with this name{MISPLACED}");
        return Err(fault(line_of(tag.span().start), message));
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
    let text = File::open(file).map(to_utf8).and_then(read_to_string);
    text.map_err(|source| SettingsError::Unreadable { file: file.into(), source })
}

/// Advice for a setting that was probably placed below `[tags]` by mistake.
const MISPLACED: &str = "; if you meant the setting, move it above [tags]";

/// Returns the error in a line with advice. The value may be a secret, so the message names the field alone.
fn explain_toml_error(text: &str, line: usize, error: &toml::de::Error) -> String {
    let field = text.lines().nth(line - 1).and_then(|line| line.split_once('='));
    let field = field.map(|(field, _)| format!("`{}`", field.trim())).unwrap_or_default();
    let mut message = match error.message() {
        message if message.contains(&field) => with_likely_key(message),
        message => format!("{field}: {}", without_value(message)),
    };
    if message.ends_with("expected a map") {
        // Only the tags must be a table. On the command line they are a list.
        message += "; use a table, as in tags = { zone = \"a\" }";
    } else if message.ends_with("expected a sequence") {
        message += "; use a list, as in join = [\"10.0.0.1\"]";
    } else if message.ends_with("integer, expected a string") {
        message += "; put the value in quotes";
    } else if message.contains("invalid float") {
        // The parser reads a bare word such as `no` as a misspelled `nan`.
        message = format!("{field}: expected true, false, a number or a quoted string");
    } else if let Some(found) = message.strip_suffix("usize") {
        message = format!("{found}a positive integer, without quotes");
    }
    let is_tag = text.lines().take(line - 1).any(|line| line.trim().starts_with("[tags]"));
    if is_tag && AgentOptions::has_setting(field.trim_matches('`')) {
        message += MISPLACED;
    }
    message
}

/// Removes the value from a parser error such as "invalid type: integer `5`, expected a string".
fn without_value(message: &str) -> String {
    match message.rsplit_once(", expected ") {
        Some((found, expected)) if message.starts_with("invalid ") => {
            let kind = found.split(['`', '"']).next().unwrap_or_default().trim_end();
            format!("{kind}, expected {expected}")
        }
        _ => message.into(),
    }
}

/// Suggests the closest known key for an unknown one, if any is close. The parser's own message lists all keys.
fn with_likely_key(message: &str) -> String {
    let Some(rest) = message.strip_prefix("unknown field") else { return message.into() };
    // The names are in backticks, and the unknown one is first.
    let mut names = rest.split('`').skip(1).step_by(2);
    let unknown = names.next().unwrap_or_default();
    let likely = names.map(|name| (strsim::jaro(unknown, name), name));
    let likely = likely
        .filter(|(similarity, _)| *similarity > MIN_SIMILARITY)
        .max_by(|a, b| a.0.total_cmp(&b.0));
    match likely {
        Some((_, name)) => format!("unknown field `{unknown}`: did you mean `{name}`?"),
        None => message.into(),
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
        let wrong = fault("\n\ntoken = 12\n");
        assert_eq!(
            wrong,
            "line 3: `token`: invalid type: integer, expected a string; put the value in quotes"
        );
        let tag = fault("[tag]\nzone = \"a\"\n");
        assert_eq!(tag, "line 1: unknown field `tag`: did you mean `tags`?");
        let tags = fault("tagz = 5\n");
        assert_eq!(tags, "line 1: unknown field `tagz`: did you mean `tags`?");
        let list = fault("tags = [\"zone=a\"]\n");
        assert!(list.ends_with("use a table, as in tags = { zone = \"a\" }"), "{list}");
        let number = fault("[tags]\nrack = 12\n");
        let advice = "if you meant the setting, move it above [tags]";
        let wrong = "invalid type: integer, expected a string; put the value in quotes";
        assert_eq!(number, format!("line 2: `rack`: {wrong}"));
        let below = fault("[tags] # last\njoin = [\"a:7946\"]\n");
        assert!(below.starts_with("line 2: `join`: ") && below.ends_with(advice), "{below}");
        let quoted = fault("datagram-budget = \"1000\"\n");
        assert!(quoted.ends_with("expected a positive integer, without quotes"), "{quoted}");
        let mode = fault("seal = \"often\"\n");
        assert_eq!(
            mode,
            "line 1: `seal`: the encryption mode must be `plain`, `prefer` or `require`"
        );
    }

    #[test]
    fn bare_word_is_not_called_a_float() {
        assert_eq!(
            fault("connection-evidence = no"),
            "line 1: `connection-evidence`: expected true, false, a number or a quoted string"
        );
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
            assert!(error.ends_with("valid UTF-8"), "{error}");
        }
    }

    /// Release 0.1.0 read this file, which has all of its settings.
    #[test]
    fn settings_of_the_first_release_are_known() {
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
