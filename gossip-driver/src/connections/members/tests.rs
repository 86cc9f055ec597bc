use std::iter::from_fn;

use gossip_core::Config;

use super::*;

const UNTRUSTED: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
const MIB: usize = 1 << 20;

struct Test {
    members: MemberConnections,
    now: Instant,
    next: ConnectionId,
}

impl Test {
    fn new() -> Self {
        Self {
            members: MemberConnections::new(&Config::lan().requests, IdleBudget::isolated()),
            now: Instant::now(),
            next: 0,
        }
    }

    /// Begins a request on a new connection.
    fn request(&mut self, sender: Sender, len: usize) -> Option<ConnectionId> {
        self.next += 1;
        self.members.insert(self.now, self.next, sender, sender.ip != UNTRUSTED).then(|| {
            self.members.begin_request(self.now, self.next, len);
            self.next
        })
    }

    fn is_served(&mut self, sender: Sender, len: usize) -> bool {
        self.request(sender, len).is_some_and(|id| self.members.has_memory(id))
    }

    fn trailer(&mut self, sender: Sender) -> Option<Trailer> {
        let id = self.request(sender, 100)?;
        self.members.begin_reply(self.now, id, 100)
    }
}

fn sender(number: u128) -> Sender {
    Sender { member: NodeId::from_u128(number), ip: [10, 0, 0, 1].into() }
}

#[test]
fn flooding_member_delays_only_itself() {
    let mut test = Test::new();
    assert_eq!(from_fn(|| test.request(sender(1), MIB)).count(), MAX_PER_MEMBER);
    assert_eq!(test.members.total.bytes, MEMBER_BUDGET);
    assert!(test.is_served(sender(2), MIB));
}

#[test]
fn requests_wait_in_order_within_the_budget() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..400).map(|it| test.request(sender(it % 100), MIB).unwrap()).collect();
    assert!(test.is_served(sender(100), MAX_SMALL));
    test.members.remove(test.next);
    for id in ids {
        assert!(test.members.has_memory(id) && test.members.total.bytes <= BUDGET);
        test.members.remove(id);
        while test.members.grant_next().is_some() {}
    }
    assert_eq!(test.members.total, Usage::default());
    assert!(test.members.senders.is_empty());
}

#[test]
fn unread_replies_count_as_memory() {
    let mut test = Test::new();
    let id = test.request(sender(1), 100).unwrap();
    test.members.begin_reply(test.now, id, MEMBER_BUDGET);
    assert!(!test.is_served(sender(1), 100));
    test.members.end_reply(test.now, id);
    assert_eq!(test.members.grant_next(), Some(test.next));
}

#[test]
fn untrusted_addresses_leave_room_for_members() {
    let mut test = Test::new();
    for number in 0..1_000 {
        test.request(Sender { ip: UNTRUSTED, ..sender(number) }, MAX_SMALL);
    }
    assert!(test.is_served(sender(1), MIB));
}

#[test]
fn address_counts_as_served_from_its_reply_until_its_connection_closes() {
    let mut test = Test::new();
    let id = test.request(Sender { ip: UNTRUSTED, ..sender(1) }, 100).unwrap();
    assert_eq!(test.trailer(sender(2)), Some(Trailer::KeepAlive));
    assert!(!test.members.has_served(UNTRUSTED));
    let _other_nodes = Vec::from_iter(from_fn(|| test.members.idle_budget.acquire()));
    assert_eq!(test.members.begin_reply(test.now, id, 100), None);
    assert!(test.members.has_served(UNTRUSTED));
    test.members.remove(id);
    assert!(!test.members.has_served(UNTRUSTED));
}

#[test]
fn busy_members_leave_keep_alive_slots_to_others() {
    let mut test = Test::new();
    for number in 0..10 {
        while test.trailer(sender(number)) == Some(Trailer::KeepAlive) {}
    }
    assert_eq!(test.trailer(sender(10)), Some(Trailer::KeepAlive));
    for number in 11..200 {
        test.trailer(sender(number));
    }
    assert_eq!((test.members.total.kept, test.members.idle_budget.free()), (128, 0));
}

#[test]
fn only_idle_connections_use_the_budget() {
    let mut test = Test::new();
    for number in 0..1_000 {
        if test.trailer(sender(number)) == Some(Trailer::KeepAlive) {
            test.members.end_reply(test.now, test.next);
            assert_eq!(test.members.idle_budget.free(), 127);
            test.members.begin_request(test.now, test.next, 100);
        }
    }
    assert_eq!((test.members.total.kept, test.members.idle_budget.free()), (MAX_KEPT, 128));
}

#[test]
fn old_connection_is_not_kept_alive() {
    let mut test = Test::new();
    let id = test.request(sender(1), 100).unwrap();
    assert_eq!(test.members.begin_reply(test.now + MAX_AGE, id, 100), None);
}

#[test]
fn idle_connection_gets_more_time_while_others_are_busy() {
    let mut test = Test::new();
    let id = test.request(sender(1), 100).unwrap();
    test.members.end_reply(test.now, id);
    for _ in 0..3 {
        assert_eq!(test.members.deadline(id), Some((test.now + IDLE_TIMEOUT, Closed::Idle)));
        test.now += IDLE_TIMEOUT / 2;
        test.request(sender(2), 100);
    }
}
