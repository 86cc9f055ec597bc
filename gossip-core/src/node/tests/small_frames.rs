//! Messages that share a small datagram with a record.

use super::*;
use crate::membership::join::Seeds;
use crate::transport::draft::{DetectorDraft, JoinDraft};
use crate::wire::{MIN_BUDGET, frames, open};

/// Checks that a message is written at every size of the local record, which must yield to it.
fn assert_fits(kind: u8, write: impl Fn(&mut Node<u32>, &mut Writer<'_>)) {
    for meta_len in 0..MIN_BUDGET {
        let mut node = node(0, datagrams_only());
        node.set_meta(at(0), &vec![7; meta_len]).unwrap();
        let mark = node.membership.state.transport.mark;
        let mut buf = [0; MIN_BUDGET];
        let mut writer = Writer::datagram(&mut buf, MIN_BUDGET, mark, node.own_id());
        write(&mut node, &mut writer);
        let (len, _) = writer.finish();
        let mut messages = frames(open(&buf[..len], mark).unwrap().1);
        assert!(messages.any(|it| it.unwrap().0 == kind), "{meta_len} bytes of metadata");
    }
}

#[test]
fn record_leaves_room_for_a_ping() {
    let ping = DetectorDraft::Ping {
        nonce: u32::MAX,
        target_tag: u32::MAX,
        attach: Some(id(0)),
        ring: None,
    };
    assert_fits(PING, |node, writer| ping.write(&mut node.membership.cx(), None, writer));
}

#[test]
fn record_leaves_room_for_a_join() {
    assert_fits(JOIN, |node, writer| {
        let mut seeds = Seeds::new(at(0), node.config(), &[0; 32]);
        let join = JoinDraft::Join { nonce: u32::MAX };
        join.write(
            &node.membership.cx(),
            Default::default(),
            Default::default(),
            &mut seeds,
            None,
            writer,
        );
    });
}
