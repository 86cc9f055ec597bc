//! Output of commands: lines, JSON and tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use base64ct::{Base64, Encoding};
use console::{Alignment, Term, measure_text_width, pad_str, style, truncate_str};
use serde::Serialize;

use crate::api::types::{Bytes, Member};
use crate::client::CliError;

/// The gap between table columns.
const COLUMN_GAP: usize = 2;

/// Smallest width to which a table reduces a column.
const MIN_COLUMN_WIDTH: usize = 6;

/// Mark that some editors write before a text.
pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// Prints a line.
pub(crate) fn print_line(line: impl Display) -> Result<(), CliError> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

/// Prints a line on standard error, ignoring write errors.
pub(crate) fn print_stderr(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Prints the reason why a command fails.
pub(crate) fn print_error(error: impl Display) {
    let label = style("error:").for_stderr().red().bold();
    print_stderr(format_args!("{label} {}", sanitize(&error.to_string())));
}

/// Returns the names that several members have.
pub(crate) fn duplicate_names(members: &[Member]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    members.iter().map(|it| &it.name).filter(|name| !names.insert(*name)).cloned().collect()
}

/// Returns the name of a member, with its id if others have the same name.
pub(crate) fn name(member: &Member, duplicate_names: &BTreeSet<String>) -> String {
    let name = sanitize(&member.name);
    if duplicate_names.contains(&member.name) {
        format!("{name} ({})", short(&member.id))
    } else {
        name
    }
}

/// Prints a value as a line of JSON.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), CliError> {
    print_line(serde_json::to_string(value).expect("the types of the API are JSON"))
}

/// Prints a list as the only field of a JSON object, so that further fields can follow one day.
pub(crate) fn print_json_list(name: &str, list: &[impl Serialize]) -> Result<(), CliError> {
    print_json(&BTreeMap::from([(name, list)]))
}

/// Returns a text without characters that could control the terminal. Other nodes choose names, tags and payloads.
pub(crate) fn sanitize(text: &str) -> String {
    let escape = |c: char| if is_control(c) { c.escape_default().to_string() } else { c.into() };
    text.chars().map(escape).collect()
}

/// Returns whether a character controls the terminal, breaks the line or changes the text direction.
fn is_control(c: char) -> bool {
    let turns = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || turns || matches!(c, '\u{2028}' | '\u{2029}')
}

/// Quotes a text for the shell.
pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a member's name, or its short id if the agent sent no name.
pub(crate) fn member(name: Option<&str>, id: &str) -> String {
    name.map_or_else(|| short(id), sanitize)
}

/// Returns the prefix of an id that all commands accept in its place.
pub(crate) fn short(id: &str) -> String {
    sanitize(id).chars().take(8).collect()
}

/// Returns the name of a cluster, which may have none.
pub(crate) fn cluster_name(name: &str) -> String {
    if name.is_empty() { "(no name)".to_owned() } else { sanitize(name) }
}

/// Formats bytes for display.
pub(crate) fn payload(bytes: &Bytes) -> String {
    match bytes {
        Bytes::Text(text) => sanitize(text),
        Bytes::Base64(text) => format!("base64:{text}"),
    }
}

/// Returns the original bytes.
pub(crate) fn raw(bytes: Bytes) -> Result<Vec<u8>, CliError> {
    match bytes {
        Bytes::Text(text) => Ok(text.into_bytes()),
        Bytes::Base64(text) => Base64::decode_vec(&text)
            .map_err(|_| CliError::Refused("the agent sent invalid base64".to_owned())),
    }
}

/// Reads an argument that may be `-`, for the standard input.
pub(crate) fn argument(text: String) -> Result<Vec<u8>, CliError> {
    if text == "-" { read(Path::new("-")) } else { Ok(text.into_bytes()) }
}

/// Opens a file, or the standard input for `-`.
pub(crate) fn open(path: &Path) -> Result<Box<dyn Read>, CliError> {
    if path == Path::new("-") {
        return Ok(Box::new(std::io::stdin()));
    }
    Ok(Box::new(File::open(path).map_err(|error| unreadable(path, &error))?))
}

/// Reads a file, or the standard input for `-`. Stops one byte after the limit, since the input may be endless.
fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    let (mut bytes, limit) = (Vec::new(), Bytes::MAX_LEN);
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
pub(crate) fn read_text(path: &Path) -> Result<String, CliError> {
    // A file of this size is the wrong argument, not a value that the agent would refuse.
    let bytes = read(path).map_err(|error| CliError::Usage(error.to_string()))?;
    into_text(bytes).map_err(|error| unreadable(path, &error))
}

/// Decodes a hand-written text file, removing any byte-order mark.
pub(crate) fn into_text(bytes: Vec<u8>) -> io::Result<String> {
    // English text in UTF-16 is valid UTF-8, but contains NUL bytes.
    match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned()),
        _ => Err(io::Error::other("it is not valid UTF-8: save it as UTF-8")),
    }
}

pub(crate) fn unreadable(path: &Path, error: &std::io::Error) -> CliError {
    CliError::Usage(format!("cannot read {}: {error}", path.display()))
}

/// Reads `KEY=VALUE` pairs.
pub(crate) fn pairs(texts: &[String]) -> Result<BTreeMap<String, String>, CliError> {
    let pair = |text: &String| match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => {
            Err(CliError::Usage(format!("invalid tag `{text}`: expected KEY=VALUE, as in zone=a")))
        }
    };
    texts.iter().map(pair).collect()
}

/// Reads tag filters: `KEY=VALUE`, or `KEY` for any value. The last value of a key counts.
pub(crate) fn tag_filters(texts: &[String]) -> Result<BTreeMap<String, Option<String>>, CliError> {
    let (keys, with_values): (Vec<_>, Vec<_>) =
        texts.iter().cloned().partition(|text| !text.is_empty() && !text.contains('='));
    let with_values = pairs(&with_values)?.into_iter().map(|(key, value)| (key, Some(value)));
    Ok(keys.into_iter().map(|key| (key, None)).chain(with_values).collect())
}

/// Returns tags in a line, without the name of the node, which has a column of its own.
pub(crate) fn tags(tags: &BTreeMap<String, String>) -> String {
    let tags = tags.iter().filter(|(key, _)| *key != "name");
    sanitize(&tags.map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
}

/// Returns a time span with one unit.
pub(crate) fn age(seconds: f64) -> String {
    match seconds.max(0.0) as u64 {
        seconds @ 0..60 => format!("{seconds}s"),
        seconds @ 60..3600 => format!("{}m", seconds / 60),
        seconds @ 3600..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// Returns milliseconds with three significant digits.
pub(crate) fn millis(ms: f64) -> String {
    match ms {
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 100.0 => format!("{ms:.1} ms"),
        ms => format!("{ms:.0} ms"),
    }
}

/// Returns a status in its colour, if the output has colours.
pub(crate) fn status(status: &str) -> String {
    let styled = style(sanitize(status));
    let styled = match status {
        "up" => styled.green(),
        "suspect" | "leaving" => styled.yellow(),
        "dead" => styled.red().bold(),
        _ => styled.dim(),
    };
    styled.to_string()
}

/// A table that fits the terminal. Elsewhere its cells are complete.
pub(crate) struct Table {
    /// The first row has the titles.
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new<const N: usize>(titles: [&str; N]) -> Self {
        Self { rows: vec![titles.map(|title| style(title).bold().to_string()).into()] }
    }

    pub(crate) fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.into());
    }

    pub(crate) fn print(&self) -> Result<(), CliError> {
        let width = Term::stdout().size_checked().map(|(_, width)| width.into());
        print_line(self.lines(width.unwrap_or(usize::MAX)).join("\n"))
    }

    /// Returns the lines, cut to a width.
    fn lines(&self, width: usize) -> Vec<String> {
        let widths = self.widths(width);
        let line = |row: &Vec<String>| {
            let cells = row.iter().zip(&widths).map(|(cell, width)| {
                let cell = truncate_str(cell, *width, "…");
                pad_str(&cell, *width, Alignment::Left, None).into_owned()
            });
            cells.collect::<Vec<_>>().join(&" ".repeat(COLUMN_GAP)).trim_end().to_owned()
        };
        self.rows.iter().map(line).collect()
    }

    /// Returns the column widths, shrinking the widest column first.
    fn widths(&self, width: usize) -> Vec<usize> {
        let columns = self.rows[0].len();
        let widest =
            |column: usize| self.rows.iter().map(|row| measure_text_width(&row[column])).max();
        let mut widths: Vec<_> = (0..columns).map(|column| widest(column).unwrap_or(0)).collect();
        let room = width.saturating_sub(COLUMN_GAP * (columns - 1));
        while widths.iter().sum::<usize>() > room {
            let Some(widest) = widths.iter_mut().max().filter(|width| **width > MIN_COLUMN_WIDTH)
            else {
                break;
            };
            *widest -= 1;
        }
        widths
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let mut table = Table::new(["NAME", "STATUS", "TAGS"]);
        table.row(["alice", "up", "zone=a role=database rack=17"].map(str::to_owned));
        table.row(["bob", "suspect", ""].map(str::to_owned));
        table
    }

    #[test]
    fn wide_table_is_complete() {
        let lines = [
            "NAME   STATUS   TAGS",
            "alice  up       zone=a role=database rack=17",
            "bob    suspect",
        ];
        assert_eq!(table().lines(usize::MAX), lines);
    }

    #[test]
    fn narrow_table_cuts_its_widest_column() {
        let lines = ["NAME   STATUS   TAGS", "alice  up       zone=a ro…", "bob    suspect"];
        assert_eq!(table().lines(26), lines);
    }

    #[test]
    fn spans_have_one_unit() {
        let ages = [0.4, 59.9, 60.0, 7_199.0, 172_799.0, 172_800.0].map(age);
        assert_eq!(ages, ["0s", "59s", "1m", "1h", "47h", "2d"]);
        assert_eq!([0.123, 12.34, 123.4].map(millis), ["0.12 ms", "12.3 ms", "123 ms"]);
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(sanitize("a\x1b[2Jb\n"), "a\\u{1b}[2Jb\\n");
        assert_eq!(sanitize("a\u{202e}b\u{2066}ü"), "a\\u{202e}b\\u{2066}ü");
    }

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
