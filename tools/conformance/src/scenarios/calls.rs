use std::thread;
use std::time::Duration;

use gossip_core::CommandError;
use gossip_driver::direct::{CallError};
use gossip_driver::{Gossip};

use crate::Adapter;
use crate::adapter::id;
use crate::wait::{TIMEOUT, done};

const MIB: usize = 1 << 20;

/// Responds to each call with its payload, until the node stops.
pub(super) fn echo(node: &Gossip) {
    let mut queries = node.questions("echo");
    thread::spawn(move || {
        for query in queries.iter() {
            let response = query.payload.clone();
            query.answer(response).unwrap();
        }
    });
}

/// Returns a payload that no other number has.
pub(super) fn payload(number: usize, len: usize) -> Vec<u8> {
    number.to_le_bytes().into_iter().cycle().take(len).collect()
}

pub(super) fn call_carries_a_mebibyte_each_way(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    for node in &nodes {
        echo(node);
    }
    for to in [id(2), id(1)] {
        for len in [0, 1_032, 1_033, 1_200, 70_000, MIB] {
            let answer = done(nodes[0].call(to, "echo", payload(7, len), TIMEOUT));
            assert!(answer.unwrap() == payload(7, len), "{len} bytes");
        }
        let too_large = done(nodes[0].call(to, "echo", payload(7, MIB + 1), TIMEOUT));
        assert_eq!(too_large, Err(CallError::Command(CommandError::TooLarge { limit: MIB })));
    }
}

pub(super) fn leaving_member_delivers_its_answers(adapter: Adapter) {
    for len in [2, 100_000] {
        let nodes = adapter.cluster(2);
        let mut queries = nodes[1].questions("get");
        let call = nodes[0].call(id(2), "get", "", TIMEOUT);
        let query = queries.wait_timeout(TIMEOUT).unwrap();
        assert!(nodes[1].leave().wait_timeout(Duration::from_millis(100)).is_none());
        query.answer(vec![7; len]).unwrap();
        assert_eq!(done(call).unwrap().len(), len);
        done(nodes[1].stopped());
    }
}
