//! The messages of a stream.

use std::io;
use std::os::fd::AsFd;

use http_body_util::BodyExt;
use hyper::Response;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::time::{Instant, timeout};

use super::{COMMAND_TIMEOUT, CliError, CliResult, Client, MAX_RESPONSE_LEN};
use crate::api_types::WRITE_TIMEOUT;

/// The messages of a stream of server-sent events.
pub(crate) struct Messages {
    client: Client,
    body: Incoming,
    buffer: Vec<u8>,
    /// Number of bytes at the start of the buffer that have been consumed.
    read: usize,
    /// When this command last waited for the agent, and whether it once let the agent wait for too long.
    waited: Instant,
    was_slow: bool,
    /// Standard output, if it is a pipe or similar that can report a closed reader.
    output: Option<pipe::Sender>,
}

impl Messages {
    pub(super) fn new(client: Client, response: Response<Incoming>) -> Self {
        Self {
            client,
            body: response.into_body(),
            buffer: Vec::new(),
            read: 0,
            waited: Instant::now(),
            was_slow: false,
            output: watched_output().ok(),
        }
    }

    /// Returns the next message. The end of the stream is an error, because the caller expected more.
    pub(crate) async fn next<T: DeserializeOwned>(&mut self) -> CliResult<T> {
        loop {
            while let Some(len) = self.buffer[self.read..].iter().position(|byte| *byte == b'\n') {
                let line = &self.buffer[self.read..self.read + len];
                self.read += len + 1;
                if let Some(json) = message(line) {
                    return self.client.parse(json);
                }
            }
            self.buffer.drain(..self.read);
            self.read = 0;
            self.was_slow |= self.waited.elapsed() >= WRITE_TIMEOUT;
            let frame = tokio::select! {
                frame = timeout(COMMAND_TIMEOUT, self.body.frame()) => frame,
                () = closed(self.output.as_ref()) => {
                    return Err(CliError::Output(io::ErrorKind::BrokenPipe.into()));
                }
            };
            self.waited = Instant::now();
            match frame.map_err(|_| self.client.timeout_error())? {
                Some(Ok(frame)) => self.buffer.extend(frame.into_data().unwrap_or_default()),
                Some(Err(_)) if self.was_slow => return Err(CliError::Slow),
                Some(Err(_)) | None => return Err(self.client.closed_error()),
            }
            if self.buffer.len() > MAX_RESPONSE_LEN {
                return Err(self.client.invalid_response("a line of the stream is too long"));
            }
        }
    }
}

/// Duplicates standard output without making it non-blocking.
fn watched_output() -> io::Result<pipe::Sender> {
    pipe::Sender::from_owned_fd_unchecked(io::stdout().as_fd().try_clone_to_owned()?)
}

/// Waits until the reader of an output has gone. Otherwise a quiet stream would outlive its reader.
async fn closed(output: Option<&pipe::Sender>) {
    match output {
        Some(output) => drop(output.ready(Interest::ERROR).await),
        None => std::future::pending().await,
    }
}

/// Returns the message in a line, unless it holds a comment or the name of an event.
fn message(line: &[u8]) -> Option<&[u8]> {
    line.strip_prefix(b"data:").map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use hyper::Method;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::task::JoinHandle;
    use tokio::time::sleep;

    use super::*;
    use crate::client::{Address, Body};

    /// Returns an answer of an agent that sends one message and no more, and the end of its connection.
    async fn answer(client: &Client) -> (Response<Incoming>, JoinHandle<()>) {
        let (ours, mut theirs) = duplex(1 << 10);
        let agent = tokio::spawn(async move {
            assert_ne!(theirs.read(&mut [0; 512]).await.unwrap(), 0, "a request");
            let head = b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n";
            theirs.write_all(&[&head[..], b"data: {}\n\n"].concat()).await.unwrap();
            sleep(2 * WRITE_TIMEOUT).await;
        });
        let request = client.prepare(Method::GET, "/", Body::None).unwrap();
        (client.exchange(ours, request).await.unwrap(), agent)
    }

    #[tokio::test(start_paused = true)]
    async fn errors_distinguish_a_silent_agent_from_a_slow_reader() {
        let client = Client { address: Address::Http("db:1".into()), token: None, gate: None };
        let (response, _) = answer(&client).await;
        assert!(matches!(client.read(response).await, Err(CliError::Silent { .. })));

        let (response, agent) = answer(&client).await;
        let mut messages = Messages::new(client, response);
        assert!(messages.next::<serde_json::Value>().await.is_ok());
        agent.await.unwrap();
        assert!(matches!(messages.next::<serde_json::Value>().await, Err(CliError::Slow)));
    }

    #[test]
    fn messages_are_parsed_from_data_lines() {
        assert_eq!(message(b"data: {}\r"), Some(&b"{}"[..]));
        for line in [&b""[..], b": ping", b"event: member-up", b"id: 7"] {
            assert_eq!(message(line), None);
        }
    }
}
