//! Copies and acks that wait together, and share datagrams.

use super::*;
use crate::{Event, Order, Topic, TopicEvent};

const NEWS: Topic = Topic::from_short(7);

/// Returns two nodes that know each other and have nothing to say.
fn pair(budgets: [usize; 2]) -> [Node<u32>; 2] {
    let config = |budget| datagrams_only().with(|config| config.datagram_budget = budget);
    let mut nodes = [0, 1].map(|index| node(index, config(budgets[index as usize])));
    nodes[1].join(at(0), [0]);
    for millis in (0..5_000).step_by(10) {
        nodes.iter_mut().for_each(|node| node.handle_timeout(at(millis)));
        while carry(&mut nodes, 0).len() + carry(&mut nodes, 1).len() > 0 {}
    }
    nodes[1].subscribe(NEWS);
    events(&mut nodes[1]);
    nodes
}

/// Gives all datagrams of a node to the other one. Returns their lengths.
fn carry(nodes: &mut [Node<u32>; 2], from: u32) -> Vec<usize> {
    let now = nodes[0].membership.state.now;
    let mut buf = [0; 65_000];
    let mut lengths = Vec::new();
    while let Some(transmit) = nodes[from as usize].poll_transmit(now, &mut buf) {
        let len = transmit.bytes.len();
        nodes[1 - from as usize].handle_datagram(now, &from, &mut buf[..len]).unwrap();
        lengths.push(len);
    }
    lengths
}

fn publish(node: &mut Node<u32>, count: u8, len: usize) {
    for number in 0..count {
        node.publish(node.membership.state.now, NEWS, &vec![number; len], Order::Fifo).unwrap();
    }
}

fn numbers(node: &mut Node<u32>) -> Vec<u8> {
    let number = |event| match event {
        Event::Topic(TopicEvent::Published { payload, .. }) => payload[0],
        other => panic!("{other:?}"),
    };
    events(node).into_iter().map(number).collect()
}

/// Asserts that the publisher waits for no ack.
fn assert_acknowledged(publisher: &mut Node<u32>) {
    publisher.handle_timeout(publisher.membership.state.now + Duration::from_millis(100));
    assert_eq!(publisher.stats().broadcast.handed_over, 0);
}

#[test]
fn burst_of_small_messages_fills_datagrams() {
    let mut nodes = pair([BUDGET; 2]);
    publish(&mut nodes[0], 100, 64);
    let copies = carry(&mut nodes, 0);
    assert_eq!(copies.len(), 8, "{copies:?}");
    assert_eq!(numbers(&mut nodes[1]), (0..100).collect::<Vec<_>>());
    assert_eq!(carry(&mut nodes, 1).len(), 1, "all receipts");
    assert_acknowledged(&mut nodes[0]);
}

#[test]
fn acks_to_an_unverified_member_are_batched() {
    let mut nodes = pair([BUDGET; 2]);
    nodes[1] = node(1, datagrams_only());
    let own = nodes[0].local().clone();
    nodes[1].membership.state.table.merge(at(0), own.id, &own.claim, None, Duration::ZERO);
    nodes[1].advance(nodes[0].membership.state.now);
    nodes[1].next_deadline = nodes[1].compute_deadline();
    publish(&mut nodes[0], 12, 1_000);
    assert_eq!([carry(&mut nodes, 0).len(), carry(&mut nodes, 1).len()], [12, 1]);
    assert_acknowledged(&mut nodes[0]);
}

#[test]
fn single_message_waits_for_no_other() {
    let mut nodes = pair([BUDGET; 2]);
    publish(&mut nodes[0], 1, 64);
    assert_eq!([carry(&mut nodes, 0).len(), carry(&mut nodes, 1).len()], [1, 1]);
}

#[test]
fn acks_for_a_large_datagram_span_several_small_datagrams() {
    let mut nodes = pair([9_000, 512]);
    publish(&mut nodes[0], 200, 1);
    assert_eq!(carry(&mut nodes, 0).len(), 1);
    assert_eq!(carry(&mut nodes, 1).len(), 4);
    assert_acknowledged(&mut nodes[0]);
}
