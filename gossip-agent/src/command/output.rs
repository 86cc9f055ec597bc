//! Output of commands: lines, JSON and tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::Write;

use console::{Alignment, Term, measure_text_width, pad_str, style, truncate_str};
use serde::Serialize;

use crate::api_types::{Bytes, Info, Member, Problem};
use crate::cli::ClientOptions;
use crate::client::CliResult;
use crate::util::file::make_private;
use crate::util::prose::count;
use crate::util::text::{print_stderr, sanitize, sanitize_json};

/// The gap between table columns.
const COLUMN_GAP: usize = 2;

/// Smallest width to which a table reduces a column.
const MIN_COLUMN_WIDTH: usize = 6;

pub(crate) fn print_line(line: impl Display) -> CliResult {
    Ok(writeln!(std::io::stdout(), "{line}")?)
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
pub(crate) fn print_json(value: &impl Serialize) -> CliResult {
    print_line(sanitize_json(&serde_json::to_string(value).expect("the types of the API are JSON")))
}

/// Reports a success that has no other result.
pub(super) fn done(common: &ClientOptions, text: &str) -> CliResult {
    if common.json { print_json(&serde_json::json!({ "done": true })) } else { print_line(text) }
}

/// Prints a secret. If standard output is a file, it first makes the file private, which a shell's `>` does not.
pub(super) fn print_secret(secret: impl std::fmt::Display) -> CliResult {
    if let Err(error) = make_private(std::io::stdout()) {
        print_stderr(format_args!("warning: cannot make the output file private: {error}"));
    }
    print_line(secret)
}

/// Prints a list as the only field of a JSON object, so that fields can be added later.
pub(crate) fn print_json_list(name: &str, list: &[impl Serialize]) -> CliResult {
    print_json(&BTreeMap::from([(name, list)]))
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

/// Summarises the problems.
pub(crate) fn health(info: &Info) -> String {
    match info.problems.len() {
        0 => "good".into(),
        problems => count(problems as u64, "problem"),
    }
}

/// Returns two lines: a problem's code and cause, and the next step.
pub(crate) fn problem(Problem { code, cause, action }: &Problem) -> String {
    let [code, cause, action] = [code, cause, action].map(|text| sanitize(text));
    format!("problem    {code}: {cause}\nnext step  {action}")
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

/// A table whose cells are truncated to fit a terminal, but never in a pipe or file.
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

    pub(crate) fn print(&self) -> CliResult {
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
    fn table_that_fits_is_not_truncated() {
        let lines = [
            "NAME   STATUS   TAGS",
            "alice  up       zone=a role=database rack=17",
            "bob    suspect",
        ];
        assert_eq!(table().lines(usize::MAX), lines);
    }

    #[test]
    fn narrow_table_truncates_its_widest_column() {
        let lines = ["NAME   STATUS   TAGS", "alice  up       zone=a ro…", "bob    suspect"];
        assert_eq!(table().lines(26), lines);
    }

    #[test]
    fn durations_have_one_unit() {
        let ages = [0.4, 59.9, 60.0, 7_199.0, 172_799.0, 172_800.0].map(age);
        assert_eq!(ages, ["0s", "59s", "1m", "1h", "47h", "2d"]);
        assert_eq!([0.123, 12.34, 123.4].map(millis), ["0.12 ms", "12.3 ms", "123 ms"]);
    }
}
