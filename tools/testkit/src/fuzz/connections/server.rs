//! The driver serves one connection with pipelined requests, forged frames and garbage.

use std::future::pending;
use std::time::Duration;

use gossip_core::{Delivery, Node, RequestId};

use super::pair::{NOW, PEER, Pair};
use super::pipe::Task;
use super::{KEEP_ALIVE, LENGTHS, MAX_REQUESTS, Outcome, split_frame, with_prefix};
use crate::choices::Choices;
use crate::forge::{ENVELOPE, Forge};
use crate::net::{CLUSTER, id};

pub(super) fn run(input: &[u8], chunk: usize) -> Outcome {
    let outcome = serve(&mut Choices(input), chunk);
    assert_eq!(
        outcome,
        serve(&mut Choices(input), usize::MAX),
        "the outcome depends on the read sizes"
    );
    outcome
}

/// Returns the client's stream, and the genuine requests with which it begins, each with its sender.
fn draw_stream(choices: &mut Choices<'_>, pair: &Pair) -> (Vec<u8>, Vec<(Node, RequestId)>) {
    let forge = Forge::new(CLUSTER);
    let mut stream = Vec::new();
    let mut genuine = Vec::new();
    for index in 0..MAX_REQUESTS {
        if choices.is_empty() {
            break;
        }
        let form = choices.below(8);
        let len = usize::from(choices.byte());
        stream.extend(match form {
            0 => choices.bytes(len),
            1 => with_prefix(&choices.bytes(len)),
            2 => with_prefix(&forge.datagram(forge.short(id(1)), &choices.bytes(len))),
            3 => with_prefix(&forge.datagram(forge.short(id(2)), &choices.bytes(len))),
            _ => {
                let payload = vec![KEEP_ALIVE; choices.pick(&LENGTHS) + len];
                // One node would wait for replies once its window is full. A later time gives a higher sequence.
                let mut sender = pair.peer.clone();
                let now = NOW + Duration::from_micros(index as u64);
                sender.send(now, id(0), &payload, Delivery::Request).unwrap();
                let mut frame = Vec::new();
                let request = sender.poll_request(now, &mut frame).unwrap();
                if genuine.len() == index {
                    genuine.push((sender, request.id));
                }
                with_prefix(&frame)
            }
        });
    }
    (stream, genuine)
}

fn serve(choices: &mut Choices<'_>, chunk: usize) -> Outcome {
    let pair = Pair::new();
    let read_by_adapter = choices.below(32);
    let (stream, mut genuine) = draw_stream(choices, &pair);
    let (start, rest) = stream.split_at(read_by_adapter.min(stream.len()));
    let served = pair.driver.guard.engine().admit(PEER);
    let mut task = Task::spawn(chunk, |pipe| served.serve(pipe, start, |_| pending::<()>()));
    task.send(rest);
    let output = task.receive();
    let is_open = task.result.is_none();
    task.close();

    let forge = Forge::new(CLUSTER);
    let member = forge.datagram(forge.short(id(1)), &[]);
    let is_member =
        split_frame(&stream).is_some_and(|(first, _)| first.starts_with(&member[..ENVELOPE]));
    let mut requests = &stream[..];
    let mut replies = &output[..];
    let mut kept_alive = 0;
    while !replies.is_empty() {
        (_, requests) = split_frame(requests).expect("each reply has a complete request");
        let (reply, rest) = split_frame(replies).expect("each reply is complete");
        let Some((&trailer, rest)) = rest.split_first() else {
            assert!(!is_open, "the connection stays open without a trailer");
            break;
        };
        assert_eq!(trailer, KEEP_ALIVE);
        assert!(is_member && !reply.is_empty(), "keep-alive for a non-member, or after a refusal");
        if let Some((sender, request)) = genuine.get_mut(kept_alive) {
            sender.handle_reply(NOW, *request, &mut reply.to_vec()).unwrap();
        }
        kept_alive += 1;
        replies = rest;
    }
    assert!(kept_alive >= genuine.len(), "a genuine request got no reply, or no keep-alive");
    assert!(!is_open || split_frame(requests).is_none(), "a complete request is left unread");
    let error = task.result.and_then(Result::err).map(|error| error.kind());
    Outcome::Server { kept_alive, has_last_reply: !replies.is_empty(), error }
}
