//! The file to explain: a datagram as bytes or hexadecimal digits, or a capture.

use std::io::{Cursor, Read};
use std::path::Path;

use super::capture::{Format, payload};
use crate::client::{CliError, CliResult};
use crate::command::input::{open, unreadable};
use crate::util::text::decode;

pub(super) enum Input {
    /// A datagram or frames.
    Bytes(Vec<u8>),
    /// A capture. It may be long, or still grow.
    Capture(Format, Box<dyn Read>),
}

impl Input {
    pub(super) fn read(path: &Path) -> CliResult<Self> {
        let mut file = open(path)?;
        let mut start = Vec::new();
        file.by_ref().take(4).read_to_end(&mut start).map_err(|error| unreadable(path, &error))?;
        if let Some(format) = start.first_chunk().and_then(|magic| Format::of(*magic)) {
            return Ok(Self::Capture(format, Box::new(Cursor::new(start).chain(file))));
        }
        file.read_to_end(&mut start).map_err(|error| unreadable(path, &error))?;
        bytes(start).map(|bytes| Self::Bytes(payload(bytes)))
    }
}

/// Returns the bytes in a file, which may be hex-encoded with spaces, colons, commas and `#` comments.
pub(super) fn bytes(file: Vec<u8>) -> CliResult<Vec<u8>> {
    let is_text = file.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    // A datagram begins with a control character, and so does a frame.
    if !is_text && file.first().is_some_and(|first| *first < 0x20) {
        return Ok(file);
    }
    let text = decode(&file).map_err(|_| no_digits())?;
    if let Some(bytes) = dump(&text)? {
        return Ok(bytes);
    }
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
    let digits: String = lines.map(|line| line.replace("0x", "")).collect();
    hexadecimal(digits.chars().filter(|c| !c.is_whitespace() && !":,".contains(*c)))
}

/// Reads a dump as `xxd`, `hexdump -C`, `tcpdump -x` and Wireshark print it. Returns `None` for another text.
fn dump(text: &str) -> CliResult<Option<Vec<u8>>> {
    let mut lines = text.lines().filter_map(parse_dump_line).peekable();
    if lines.peek().is_none_or(|(offset, _)| *offset != 0) {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    for (offset, digits) in lines {
        if offset != bytes.len() {
            let text = "the dump has missing lines or contains several packets: use `hexdump -v` or \
                 `tcpdump -w`";
            return Err(CliError::Usage(text.to_owned()));
        }
        bytes.extend(hexadecimal(digits.chars())?);
    }
    Ok(Some(bytes))
}

/// Returns the offset at the beginning of a line, and the digits after it. Text may follow them: after a wide gap, or
/// after sixteen bytes.
fn parse_dump_line(line: &str) -> Option<(usize, String)> {
    let (offset, rest) = line.trim_start().split_once(char::is_whitespace)?;
    let number = offset.trim_start_matches("0x").trim_end_matches(':');
    let mut groups = rest.trim_start().split("   ").next()?.split_whitespace().peekable();
    let is_offset = offset.ends_with(':') || groups.peek()?.len() < number.len();
    if !is_offset || number.len() < 4 {
        return None;
    }
    let number = usize::from_str_radix(number, 16).ok()?;
    let is_group = |group: &&str| group.chars().all(|c| c.is_ascii_hexdigit());
    let digits = groups.take_while(is_group).flat_map(str::chars).take(32).collect();
    Some((number, digits))
}

/// Decodes hexadecimal digits.
fn hexadecimal(digits: impl Iterator<Item = char>) -> CliResult<Vec<u8>> {
    let digits: Option<Vec<u8>> = digits.map(|c| c.to_digit(16).map(|digit| digit as u8)).collect();
    let digits = digits.filter(|digits| !digits.is_empty()).ok_or_else(no_digits)?;
    let (pairs, rest) = digits.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(CliError::Usage("the number of hexadecimal digits is odd".to_owned()));
    }
    Ok(pairs.iter().map(|[high, low]| high << 4 | low).collect())
}

fn no_digits() -> CliError {
    CliError::Usage("the file is not a datagram, a hex dump or a capture".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_input_is_distinguished_from_binary() {
        let read = |file: &[u8]| bytes(file.to_vec()).map_err(|fault| fault.to_string());
        assert_eq!(read(b"\x10\x8b"), Ok(vec![0x10, 0x8b]));
        assert_eq!(read(b"# a ping\n10 8b # tag\n1B:8f\n"), Ok(vec![0x10, 0x8b, 0x1b, 0x8f]));
        assert!(read(b"10 8").unwrap_err().contains("odd"));
        for file in [&b"hello"[..], b"", b"\xff\xfe"] {
            assert!(read(file).unwrap_err().contains("is not a datagram"), "{file:?}");
        }
    }
    #[test]
    fn hex_dumps_with_offsets_and_text_are_parsed() {
        let expected: Vec<u8> = (0x10..0x22).collect();
        let xxd = "00000000: 1011 1213 1415 1617 1819 1a1b 1c1d 1e1f  abcdefabcdefabcd\n\
            00000010: 2021                                      ab\n";
        let hexdump = "00000000  10 11 12 13 14 15 16 17  18 19 1a 1b 1c 1d 1e 1f  |................|\n\
            00000010  20 21                                             | !|\n00000012\n";
        let tcpdump = "12:00:00.000000 IP 10.0.0.1.7946 > 10.0.0.2.7946: UDP, length 18\n\
            \t0x0000:  1011 1213 1415 1617 1819 1a1b 1c1d 1e1f\n\t0x0010:  2021\n";
        let wireshark = "0000   10 11 12 13 14 15 16 17 18 19 1a 1b 1c 1d 1e 1f   ................\n0010   20 21    !\n";
        let plain = "\u{feff}0x10, 0x11 12131415161718191a1b1c1d1e1f 0x20,0x21";
        for text in [xxd, hexdump, tcpdump, wireshark, plain] {
            assert_eq!(bytes(text.into()).unwrap(), expected, "{text}");
        }
        assert_eq!(bytes(b"0000 0002 1011".to_vec()).unwrap(), [0, 0, 0, 2, 0x10, 0x11]);
        let gap = "00000000  10 10\n*\n00000020  10 11\n";
        assert!(bytes(gap.into()).unwrap_err().to_string().contains("hexdump -v"));
    }
}
