//! A fuzz target for the driver's reused connections: frames and trailers, in reads and writes of any size.
//!
//! It opens no socket, and its clock moves only for a retry.

mod client;
mod pair;
mod pipe;
mod server;

use crate::choices::Choices;

/// Maximum number of requests of a run. A server yields after 16.
const MAX_REQUESTS: usize = 20;

/// The trailer with which a server accepts another request.
const KEEP_ALIVE: u8 = 1;

/// Payload lengths. The last ones are around the size of the driver's read buffer, and beyond twice that size.
const LENGTHS: [usize; 5] = [0, 30, 300, 8_150, 17_000];

/// What a run has covered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Server { kept_alive: usize, has_last_reply: bool, error: Option<std::io::ErrorKind> },
    Client { dialed: usize, reused: usize, failed: usize },
}

/// Runs the target. The first byte chooses the driver's role, and the second the size of reads and writes.
pub fn connections(input: &[u8]) -> Outcome {
    let mut choices = Choices(input);
    let is_client = choices.flag();
    let chunk = 1 + usize::from(choices.byte()).pow(2);
    if is_client { client::run(&mut choices, chunk) } else { server::run(choices.0, chunk) }
}

/// Splits the first frame from a stream, if it is complete. This deliberately shares no code with the driver.
fn split_frame(stream: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = stream.split_first_chunk()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

fn with_prefix(frame: &[u8]) -> Vec<u8> {
    [&(frame.len() as u32).to_be_bytes(), frame].concat()
}
