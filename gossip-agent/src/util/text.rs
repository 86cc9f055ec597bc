//! Escaping and decoding of text, and messages on standard error.

use std::fmt::{Display, Write as _};
use std::io::{self, BufReader, Read, Write};

use console::style;
use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;

/// Prints a line on standard error, ignoring write errors.
pub(crate) fn print_stderr(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints the reason why a command fails.
pub(crate) fn print_error(error: impl Display) {
    let label = style("error:").for_stderr().red().bold();
    print_stderr(format_args!("{label} {}", sanitize(&error.to_string())));
}

/// Escapes the characters that could control the terminal. Other nodes choose names, tags and payloads.
pub(crate) fn sanitize(text: &str) -> String {
    let escape = |c: char| if is_control(c) { c.escape_default().to_string() } else { c.into() };
    text.chars().map(escape).collect()
}

/// Escapes the same characters in serialized JSON, which keeps its value.
pub(crate) fn sanitize_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        // Strings have their line breaks escaped already, so any other belongs to the layout.
        if is_control(c) && c != '\n' {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Returns whether a character controls the terminal, breaks the line or changes the text direction.
fn is_control(c: char) -> bool {
    let is_bidi = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || is_bidi || matches!(c, '\u{2028}' | '\u{2029}')
}

/// Quotes a text for the shell.
pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Removes a byte order mark, and converts UTF-16 that has one to UTF-8. Any other input passes unchanged, so that the
/// caller can reject invalid UTF-8.
pub(crate) fn to_utf8(input: impl Read) -> impl Read {
    BufReader::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input))
}

/// Decodes UTF-8, or UTF-16 that has a byte order mark.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    // What `echo >>` appends to UTF-16 decodes to one run of such characters, which a comment would swallow.
    let may_be_mixed = encoding != UTF_8 && text.ends_with(|c| c > '\u{ff}');
    // UTF-32, and UTF-16 without a byte order mark, can pass for UTF-8 that has NUL characters.
    if is_malformed || may_be_mixed || text.contains('\0') {
        return Err(io::Error::other("it is not valid UTF-8: save it as UTF-8"));
    }
    // A tool that keeps the byte order mark as text saves a second one.
    Ok(text.trim_start_matches('\u{feff}').into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_needs_its_byte_order_mark() {
        assert_eq!(decode(b"\xff\xfea\0=\0").unwrap(), "a=");
        assert!(decode(b"a\0=\0").unwrap_err().to_string().contains("UTF-8"));
    }

    #[test]
    fn utf8_appended_to_utf16_is_refused() {
        for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            let file = Vec::from_iter("\u{feff}# 東京 é".encode_utf16().flat_map(to_bytes));
            assert_eq!(decode(&file).unwrap(), "# 東京 é");
            for tail in ["\n", "\nkey-file = 'k'\n", "\ntcp = true\n", "\ntcp = false"] {
                let error = decode(&[&file, tail.as_bytes()].concat()).expect_err(tail);
                assert!(error.to_string().contains("UTF-8"), "{error}");
            }
        }
        assert_eq!(decode("東京".as_bytes()).unwrap(), "東京");
    }

    #[test]
    fn repeated_byte_order_mark_is_removed() {
        assert_eq!(decode("\u{feff}\u{feff}a".as_bytes()).unwrap(), "a");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(sanitize("a\x1b[2Jb\n"), "a\\u{1b}[2Jb\\n");
        assert_eq!(sanitize("a\u{202e}b\u{2066}ü"), "a\\u{202e}b\\u{2066}ü");
    }
}
