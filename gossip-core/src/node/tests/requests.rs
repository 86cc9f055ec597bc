//! The limits and deadlines of outgoing requests.

use super::*;
use crate::{Bottleneck, Request, Topic};

/// Sends to a member until it has to wait, and returns the number of sends.
fn saturate(node: &mut Node<u32>, member: u32) -> usize {
    let mut count = 0;
    while node.request_bottleneck(id(member)).is_none() {
        node.send(at(1), id(member), b"entry", Delivery::Request).unwrap();
        count += 1;
    }
    count
}

fn next_request(node: &mut Node<u32>) -> Request<u32> {
    node.poll_request(at(1), &mut Vec::new()).unwrap()
}

#[test]
fn unresponsive_members_leave_slots_for_others() {
    for (has_reserve, members, requests) in [(false, 11, 56), (true, 135, 240)] {
        let mut node = taught(200, Config::lan());
        if has_reserve {
            node.enable_request_reserve();
        }
        let counts: Vec<_> = (1..=200).map(|member| saturate(&mut node, member)).collect();
        assert_eq!(counts[..3], [16; 3]);
        assert!(counts[..members].iter().all(|count| *count > 0), "{counts:?}");
        assert_eq!(counts.iter().sum::<usize>(), requests);
        assert_eq!(node.request_bottleneck(id(200)), Some(Bottleneck::Node));
    }
}

#[test]
fn lowered_limit_has_no_reserve() {
    let mut node = taught(20, Config::lan().with(|config| config.requests.max_in_flight = 8));
    node.enable_request_reserve();
    assert_eq!((1..=20).map(|member| saturate(&mut node, member)).sum::<usize>(), 7);
}

#[test]
fn request_deadline_follows_its_callers_timeout_within_bounds() {
    let mut node = taught(1, Config::lan());
    for (timeout, send_end, call_end) in
        [(2, 2_001, 10_001), (20, 20_001, 15_001), (100, 60_001, 60_001)]
    {
        let timeout = Duration::from_secs(timeout);
        node.send_with_timeout(at(1), id(1), b"entry", timeout).unwrap();
        assert_eq!(next_request(&mut node).deadline, at(send_end));
        node.call(at(1), id(1), Topic::new("put"), &[0; 2_000], timeout).unwrap();
        assert_eq!(next_request(&mut node).deadline, at(call_end));
    }
}

#[test]
fn request_ends_when_its_member_dies() {
    let mut node = taught(3, Config::lan());
    let sent = node.send(at(1), id(2), b"entry", Delivery::Request).unwrap();
    let request = next_request(&mut node);
    assert_eq!(node.request_info(request.id).unwrap().member, id(2));
    let accusation = accused_by(claim(2, 0).incarnation, Level::Dead, [1, 3]);
    let mut datagram = forge(&node, 3, |writer| put_record(writer, 2, Some(&accusation)));
    node.handle_datagram(at(2), &3, &mut datagram).unwrap();
    verify_verdicts(&mut node);
    assert_eq!(node.request_info(request.id), None);
    assert!(events(&mut node).contains(&Event::Message(MessageEvent::Failed { id: sent })));
}

#[test]
fn frame_names_only_known_peers() {
    let node = taught(1, Config::lan());
    let sender = |frame: &[u8]| node.frame_sender(frame).map(crate::Member::id);
    let [own, mut known, unknown] = [0, 1, 2].map(|index| forge(&node, index, |_| {}));
    assert_eq!([sender(&own), sender(&known), sender(&unknown)], [None, Some(id(1)), None]);
    known[1] ^= 1;
    assert_eq!(sender(&known), None, "it has another cluster tag");
}
