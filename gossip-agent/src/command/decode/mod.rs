//! `gossip decode`: prints a datagram, stream frames or a capture field by field, using the node's own parser.

mod capture;
mod input;

use gossip_core::Reject;
use gossip_core::inspect::{Content, Field, Inspector, Message, name};
use gossip_tokio::KeyRing;
use serde::Serialize;

use self::input::Input;
use super::input::read_text;
use super::output::{print_json, print_line};
use crate::cli::Decode;
use crate::client::{CliError, CliResult};
use crate::util::env::expand_tilde;
use crate::util::key_file;
use crate::util::text::sanitize;

/// Number of bytes that a line shows.
const BYTES_PER_LINE: usize = 7;

/// The meaning of a datagram or frame.
#[derive(Default, Serialize)]
struct Explanation {
    /// `datagram` or `frame`.
    form: &'static str,
    length: usize,
    /// The fields around the messages: the envelope, and the encryption fields or checksum.
    around: Vec<Field>,
    messages: Vec<Message>,
    /// Why a node would reject the bytes, or why the messages cannot be decrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    fault: Option<String>,
}

/// Explains the bytes in a file.
pub(super) fn run(options: &Decode) -> CliResult {
    let ring = match &options.key_file {
        Some(file) => {
            let wrong = |error| CliError::Usage(format!("{}: {error}", file.display()));
            key_file::parse(&read_text(&expand_tilde(file.clone()))?).map_err(wrong)?
        }
        None => KeyRing::default(),
    };
    let inspector = Inspector::new(options.cluster.as_deref(), ring);
    let bytes = match Input::read(&options.file)? {
        Input::Bytes(bytes) => bytes,
        Input::Capture(form, input) => return capture::run(form, input, &inspector, options.json),
    };
    let mut fault = None;
    for explanation in explain(&bytes, &inspector) {
        if options.json {
            print_json(&explanation)?;
        } else {
            explanation.print()?;
        }
        fault = fault.or(explanation.fault);
    }
    fault.map_or(Ok(()), |fault| Err(CliError::Refused(fault)))
}

/// Explains a datagram, or one frame after another.
fn explain(bytes: &[u8], inspector: &Inspector) -> Vec<Explanation> {
    // A frame starts with a length prefix, whose first byte is never a datagram's version byte.
    if bytes.first().is_none_or(|&first| first > 1) {
        return vec![Explanation::datagram(bytes, inspector)];
    }
    let mut explanations = Vec::new();
    let mut rest = bytes;
    let mut before = &[][..];
    while !rest.is_empty() {
        let frame = rest
            .split_first_chunk()
            .and_then(|(len, after)| after.split_at_checked(u32::from_be_bytes(*len) as usize));
        let Some((frame, after)) = frame else {
            let fault = format!("the last {} bytes are an incomplete frame", rest.len());
            explanations.push(Explanation::broken_frame(rest, &fault));
            break;
        };
        explanations.push(if frame.is_empty() {
            Explanation::broken_frame(frame, "empty frame: the node rejected the request")
        } else {
            Explanation::new("frame", frame, inspector.frame(frame, before))
        });
        rest = after;
        before = frame;
    }
    explanations
}

impl Explanation {
    fn new(form: &'static str, bytes: &[u8], content: Content) -> Self {
        let Content { around, messages, fault } = content;
        let fault = fault.map(|reject| reason(reject, bytes.len()));
        Self { form, length: bytes.len(), around, messages, fault }
    }

    fn datagram(bytes: &[u8], inspector: &Inspector) -> Self {
        Self::new("datagram", bytes, inspector.datagram(bytes))
    }

    fn broken_frame(bytes: &[u8], fault: &str) -> Self {
        let fault = Some(fault.to_owned());
        Self { form: "frame", length: bytes.len(), fault, ..Self::default() }
    }

    fn print(&self) -> CliResult {
        print_line(format_args!("{} of {} bytes", self.form, self.length))?;
        self.around.iter().try_for_each(print_field)?;
        for Message { kind, name, length, fields } in &self.messages {
            print_line(format_args!("{name}: kind 0x{kind:02x}, {length} bytes"))?;
            fields.iter().try_for_each(print_field)?;
        }
        Ok(())
    }
}

/// Prints a line: the bytes, or the first of many, then the name and the value.
fn print_field(Field { name, bytes, value }: &Field) -> CliResult {
    let mut shown: String =
        bytes.iter().take(BYTES_PER_LINE).map(|byte| format!("{byte:02x} ")).collect();
    if bytes.len() > BYTES_PER_LINE {
        shown += "…";
    }
    print_line(format_args!("  {shown:<24}{name}: {}", sanitize(value)))
}

/// Returns why a node rejects the bytes, with advice where possible.
fn reason(reject: Reject, len: usize) -> String {
    match reject {
        Reject::TooShort => format!(
            "{len} bytes are too short for an envelope and a checksum or authentication tag"
        ),
        Reject::Version(version) => format!("unknown version {version}: expected version 1"),
        Reject::Flags(flags) => format!("unknown flags {flags}"),
        Reject::Cluster => "the cluster tag belongs to another cluster".into(),
        Reject::Damaged => "checksum mismatch: the bytes are damaged".into(),
        Reject::UnknownKey(key) => {
            format!("encrypted with key {key}: pass a file that contains it with --key-file")
        }
        Reject::Forged(_) => {
            "decryption failed: the bytes are damaged, forged, or a reply without its request"
                .into()
        }
        Reject::Malformed { kind: 0xff } => "a message extends past the end of the input".into(),
        Reject::Malformed { kind } => {
            format!("the body of the {} is truncated, or a value is out of range", name(kind))
        }
        reject => reject.to_string(),
    }
}

#[cfg(test)]
mod tests;
