//! The examples and the tables of kinds in `docs/protocol.md` and `docs/protocol/` agree with the vectors.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const PAGES: [&str; 6] = [
    include_str!("../../../docs/protocol.md"),
    include_str!("../../../docs/protocol/keys.md"),
    include_str!("../../../docs/protocol/topics.md"),
    include_str!("../../../docs/protocol/encryption.md"),
    include_str!("../../../docs/protocol/swarms.md"),
    include_str!("../../../docs/protocol/leases.md"),
];

/// The start of the header row of a table of kinds, in either capitalisation.
const HEADERS: [&str; 2] = ["\n| Kind | Message | Body |", "\n| kind | message | body |"];

/// Bytes of an envelope.
const ENVELOPE: usize = 9;

/// Length of the checksum at the end.
const CHECK: usize = 4;

/// Returns the test vectors by name. All except the hashes are datagrams.
fn vectors() -> BTreeMap<String, String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../gossip-core/tests/vectors");
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let hex = files.filter(|path| path.extension().is_some_and(|extension| extension == "hex"));
    let name = |path: &Path| path.file_stem().unwrap().to_str().unwrap().to_owned();
    hex.map(|path| (name(&path), fs::read_to_string(&path).unwrap())).collect()
}

/// Returns the example blocks of all pages: the vector that each names, and its text.
fn examples() -> Vec<(&'static str, &'static str)> {
    let blocks = PAGES.into_iter().flat_map(|page| page.split("\n```hex ").skip(1));
    let block = |block: &'static str| {
        let (file, rest) = block.split_once('\n').expect("a block names its vector");
        let (text, _) = rest.split_once("\n```\n").expect("a block ends");
        (file.strip_suffix(".hex").expect("a vector is a .hex file"), text)
    };
    blocks.map(block).collect()
}

/// Returns the rows of the tables of kinds: kind, message and body length.
fn kinds() -> Vec<(u8, &'static str, Option<usize>)> {
    let tables = PAGES
        .into_iter()
        .flat_map(|page| HEADERS.into_iter().flat_map(|header| page.split(header).skip(1)));
    let rows =
        tables.flat_map(|table| table.lines().skip(2).take_while(|line| line.starts_with('|')));
    let row = |line: &'static str| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let kind = cells[1];
        let kind = match kind.strip_prefix("0x") {
            Some(digits) => u8::from_str_radix(digits, 16),
            None => kind.parse(),
        };
        (kind.expect("a kind is a byte"), cells[2], cells[3].parse().ok())
    };
    rows.map(row).collect()
}

/// Returns the kinds and body lengths of the messages in a vector.
fn messages(vector: &str) -> Vec<(u8, usize)> {
    let bytes = vector.lines().flat_map(|line| line.split('#').next().unwrap().split_whitespace());
    let bytes: Vec<_> = bytes.map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect();
    let mut rest = &bytes[ENVELOPE..bytes.len() - CHECK];
    let mut messages = Vec::new();
    while !rest.is_empty() {
        let ((kind, body), after) = postcard::take_from_bytes::<(u8, &[u8])>(rest).unwrap();
        messages.push((kind, body.len()));
        rest = after;
    }
    messages
}

#[test]
fn examples_equal_their_vectors() {
    let examples = examples();
    let vectors = vectors();
    assert!(examples.len() >= 3, "the pages have examples");
    for (name, text) in examples {
        assert_eq!(text, vectors[name].trim_end(), "example of {name}.hex");
    }
}

#[test]
fn table_of_kinds_matches_vectors() {
    let kinds = kinds();
    let vectors = vectors();
    // Three are hashes, two are encrypted, and one has an unknown kind.
    let others = ["hashes", "key_hashes", "swarm_hashes", "sealed", "sealed_aes", "unknown_kind"];
    for (name, vector) in vectors.iter().filter(|(name, _)| !others.contains(&name.as_str())) {
        let has_row = |(kind, _)| kinds.iter().any(|(other, ..)| *other == kind);
        assert!(messages(vector).into_iter().all(has_row), "a kind in {name}.hex has no row");
    }
    for (kind, message, len) in kinds {
        let name = message.replace(' ', "_");
        let name = if name == "record" { "record_ipv4" } else { name.as_str() };
        let vector =
            vectors.get(name).unwrap_or_else(|| panic!("{message} has no vector {name}.hex"));
        let found = messages(vector);
        let found = found.iter().find(|(other, _)| *other == kind);
        let (_, actual) = found.unwrap_or_else(|| panic!("kind {kind} is not in {name}.hex"));
        assert!(message == "padding" || len.is_none_or(|len| len == *actual), "body of {message}");
    }
}
