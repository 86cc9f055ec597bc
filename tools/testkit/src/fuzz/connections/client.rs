//! The driver makes reliable sends to a server that corrupts its replies and follows them with arbitrary bytes.

use std::future::{pending, ready};
use std::iter;
use std::time::Duration;

use gossip_core::{Event, MessageEvent};
use gossip_driver::adapter::Dialer;

use super::pair::{DRIVER, NOW, Pair};
use super::pipe::Task;
use super::{KEEP_ALIVE, LENGTHS, MAX_REQUESTS, Outcome, split_frame, with_prefix};
use crate::choices::Choices;
use crate::net::id;

/// The trailer with which a server closes the connection, and asks the client to use fewer.
const BUSY: u8 = 2;

/// The longest backoff before the first retry.
const RETRY_DELAY: Duration = Duration::from_millis(25);

pub(super) fn run(choices: &mut Choices<'_>, chunk: usize) -> Outcome {
    let mut pair = Pair::new();
    let mut dialer = Dialer::new(pair.driver.guard.engine());
    let frame_limit = pair.peer.config().requests.frame_limit();
    let mut idle = None;
    let mut dialed = 0;
    let mut reused = 0;
    let mut failed = 0;
    for number in 0..MAX_REQUESTS as u8 {
        if choices.is_empty() {
            break;
        }
        let payload = vec![number; 1 + choices.pick(&LENGTHS)];
        let send = pair.driver.handle.send_reliable(id(1), &payload, Duration::from_secs(5));
        let mut task = match (dialer.poll_dial(), idle.take()) {
            (Some(dial), None) => {
                dialed += 1;
                Task::spawn(chunk, |pipe| dial.run(ready(Ok(pipe)), |_| pending::<()>()))
            }
            (None, Some(task)) => {
                reused += 1;
                task
            }
            _ => panic!("the driver must dial exactly if it has no idle connection"),
        };
        let reply = handle_request(&mut pair, &task.receive(), &[&payload]);
        let stream = draw_stream(choices, &reply);
        task.send(&stream);
        let frame = split_frame(&stream);
        if let Some((_, rest)) = frame {
            // A client does not wait for a trailer that comes in a later read.
            let is_late = (stream.len() - rest.len()).is_multiple_of(chunk);
            assert_eq!(task.result.is_none(), rest == [KEEP_ALIVE] && !is_late, "after {rest:?}");
        }
        if frame.is_none() || choices.below(8) == 0 {
            task.close();
        }
        assert!(
            task.receive().is_empty() && dialer.poll_dial().is_none(),
            "a request is sent again without a backoff"
        );
        let is_genuine = frame.is_some_and(|(frame, _)| frame == reply);
        // An oversized reply is invalid, and a truncated one is a broken connection.
        let is_retried = frame.is_none()
            && stream
                .first_chunk()
                .is_none_or(|len| u32::from_be_bytes(*len) as usize <= frame_limit);
        if is_retried {
            retry(&mut pair, &mut dialer);
        }
        let result = send.wait_timeout(Duration::ZERO).expect("the send has ended");
        assert_eq!(result.is_ok(), is_genuine || is_retried, "{result:?}");
        failed += usize::from(!is_genuine);
        if task.result.is_none() {
            idle = Some(task);
        }
    }
    Outcome::Client { dialed, reused, failed }
}

/// Serves the retry after a broken connection, which must not deliver its payload again.
fn retry(pair: &mut Pair, dialer: &mut Dialer) {
    pair.advance(RETRY_DELAY);
    let dial = dialer.poll_dial().expect("the send is retried");
    let mut task = Task::spawn(usize::MAX, |pipe| dial.run(ready(Ok(pipe)), |_| pending::<()>()));
    let reply = handle_request(pair, &task.receive(), &[]);
    task.send(&with_prefix(&reply));
}

/// Checks that the driver has written one request that delivers these payloads. Returns the peer's reply.
fn handle_request(pair: &mut Pair, written: &[u8], expected: &[&[u8]]) -> Vec<u8> {
    let Some((request, [])) = split_frame(written) else { panic!("not exactly one frame") };
    let mut reply = Vec::new();
    pair.peer.handle_request(NOW, &DRIVER, &mut request.to_vec(), &mut reply).unwrap();
    let received = iter::from_fn(|| pair.peer.poll_event()).filter_map(|event| match event {
        Event::Message(MessageEvent::Received { payload, .. }) => Some(payload),
        _ => None,
    });
    assert!(received.eq(expected.iter().copied()), "the request has another payload");
    reply
}

/// Returns what the server sends. Only the genuine reply has a valid checksum: the `frames` target forges replies.
fn draw_stream(choices: &mut Choices<'_>, reply: &[u8]) -> Vec<u8> {
    let mut stream = with_prefix(reply);
    match choices.below(8) {
        0 => stream.truncate(choices.below(stream.len())),
        1 => stream[choices.below(size_of::<u32>())] = choices.byte(),
        2 => {
            let len = choices.pick(&LENGTHS) + usize::from(choices.byte());
            stream = with_prefix(&vec![KEEP_ALIVE; len]);
        }
        _ => {}
    }
    match choices.below(8) {
        0 => {}
        1 => stream.push(BUSY),
        2 => stream.push(choices.byte()),
        3 => stream.extend([KEEP_ALIVE, choices.byte()]),
        _ => stream.push(KEEP_ALIVE),
    }
    stream
}
