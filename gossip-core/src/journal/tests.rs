//! Unit tests of the journal, with one topic and one signed origin.

use alloc::boxed::Box;

use super::kept::ForwardState;
use super::message::heads::{AgedSequence, Head};
use super::message::{ContinuationCount, Part};
use super::topic::Order;
use super::*;
use crate::id::ShortId;
use crate::util::log::Prefix;

const TOPIC: Topic = Topic::from_short(1);
const ORIGIN: Name = Name { short: ShortId(1), generation_tag: 1 };
const PEER: Sender<u8> = Sender { peer: Some(2), is_trusted: true, is_origin: false };

/// Ages in milliseconds: of a message that has expired, and of one from before the member started.
const EXPIRED: u64 = 40_000;
const BEFORE_START: u64 = 200_000;

struct Application {
    now: Instant,
    limits: BroadcastConfig,
    stats: BroadcastStats,
    gaps: Vec<(u64, u64)>,
}

impl Host for Application {
    fn now(&self) -> Instant {
        self.now
    }

    fn log_prefix(&self) -> Prefix {
        Prefix { now: self.now, node: NodeId::from_u128(0) }
    }

    fn limits(&self) -> &BroadcastConfig {
        &self.limits
    }

    fn stats(&mut self) -> &mut BroadcastStats {
        &mut self.stats
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(100)
    }

    fn reorder_delay(&self) -> Duration {
        Duration::from_millis(100)
    }

    fn is_single_topic(&self) -> bool {
        true
    }

    fn deliver(&mut self, _: &Author, _: CompleteMessage) {}

    fn report_gap(&mut self, _: Option<&Author>, _: Topic, first: u64, last: u64) {
        self.gaps.push((first, last));
    }
}

struct Member {
    host: Application,
    journal: Journal<u8>,
}

impl Member {
    /// Returns a member that has run for some time.
    fn new(uptime: Duration) -> Self {
        let now = Instant::ORIGIN + uptime;
        let limits = crate::Config::lan().broadcast;
        let mut host = Application { now, limits, stats: Default::default(), gaps: Vec::new() };
        let own = Name { short: ShortId(0), ..ORIGIN };
        let format = Format::new(0, 0, 1_200);
        let window = host.limits.window;
        let secret = HashKey::new(1, 2);
        let mut journal = Journal::new(Instant::ORIGIN, own, format, TOPIC, window, 1_024, secret);
        journal.insert_origin(&mut host, ORIGIN, author());
        Self { host, journal }
    }

    /// Returns a member that has delivered message 1.
    fn subscribed() -> Self {
        let mut member = Self::new(Duration::from_secs(100));
        member.receive_pending(message(1));
        member.validate(1, true);
        member
    }

    /// Receives a copy that the application has to validate.
    fn receive_pending(&mut self, copy: MessageCopy<'_>) {
        let Arrival::New(_) = self.journal.record_copy(&mut self.host, &copy, PEER) else {
            panic!("{copy:?} is not new")
        };
        let kept = KeptMessage {
            forward_state: ForwardState::HeldCopies(0),
            ..signed(copy, self.host.now)
        };
        self.journal.keep(&mut self.host, ORIGIN, kept, PEER.peer);
    }

    fn validate(&mut self, base: u64, is_accepted: bool) {
        let window = &mut self.journal.window;
        window.update(&ORIGIN, |origin| origin.apply_validation(base, is_accepted).unwrap());
        self.journal.release(&mut self.host, ORIGIN, base);
    }

    /// Receives a head whose `old` message has expired.
    fn receive_head(&mut self, last: MessageCopy<'_>, old: MessageCopy<'_>) {
        let aged = |copy: MessageCopy<'_>| AgedSequence {
            sequence: copy.sequence,
            continuation_count: copy.continuation_count.total,
            age: if copy.sequence == old.sequence { EXPIRED } else { 0 },
        };
        let author = author();
        let proof = &signed(last, self.host.now).proof(ORIGIN);
        let head = Head {
            author: author.to_ref(),
            last: aged(last),
            old: aged(old),
            is_dropped: true,
            proof,
        };
        self.journal.on_head(&mut self.host, ORIGIN, &head, PEER, true);
    }

    fn pass_window(&mut self) {
        self.host.now = self.host.now + self.host.limits.window;
        while self.journal.poll_request(&mut self.host).is_some() {}
        self.journal.expire(&mut self.host);
    }

    fn gaps(&mut self) -> Vec<(u64, u64)> {
        core::mem::take(&mut self.host.gaps)
    }

    /// Returns the head that peers learn from this member, after checking that they would accept its proof.
    fn head(&self) -> u64 {
        let origin = self.journal.window.get(&ORIGIN).unwrap();
        let author = origin.author.to_ref();
        let last = origin.head.aged(self.host.now);
        let head = Head { author, last, old: last, is_dropped: true, proof: &origin.head_proof() };
        assert!(last.sequence == 0 || head.signed(ORIGIN).is_some());
        assert_eq!(self.journal.window.sum == 0, last.sequence == 0);
        origin.head_in_sum()
    }
}

fn author() -> Author {
    Author { id: NodeId::from_u128(1), epoch: 0, nonce: 1, credentials: [1; 32].into() }
}

fn signed(copy: MessageCopy<'_>, now: Instant) -> KeptMessage {
    KeptMessage { signature: Some(Box::new([1; 64])), ..KeptMessage::of(&copy, now, None) }
}

fn message(sequence: u64) -> MessageCopy<'static> {
    MessageCopy {
        origin: ORIGIN,
        sequence,
        predecessor: u64::from(sequence > 1),
        recent: sequence - 1,
        age: 0,
        hops: 1,
        order: Order::Fifo,
        topic: TOPIC,
        is_check_signed: false,
        fragment: None,
        is_batched: false,
        part: Part::Leaf,
        payload: b"payload",
        continuation_count: ContinuationCount::default(),
    }
}

/// Returns a fragment of message 3, which takes the sequence numbers 3 to 7.
fn fragment(sequence: u64) -> MessageCopy<'static> {
    let distance = sequence - 3;
    let fragment = Some(Fragment::new(distance, distance as u32, 5));
    let continuation_count = ContinuationCount { total: distance, recent: distance };
    MessageCopy { fragment, predecessor: distance + 1, continuation_count, ..message(sequence) }
}

#[test]
fn head_covers_a_lost_payload_that_was_never_validated() {
    // The fragments arrive before the numbers below them are given up, or afterwards.
    for (early, late) in [(6..=7, 0..0), (6..=6, 7..8)] {
        let mut member = Member::subscribed();
        early.for_each(|sequence| member.receive_pending(fragment(sequence)));
        assert_eq!(member.head(), 1);
        member.receive_head(fragment(6), fragment(5));
        late.for_each(|sequence| member.receive_pending(fragment(sequence)));
        assert_eq!((member.gaps(), member.head()), ([(2, 3)].into(), 7));
        member.pass_window();
        assert_eq!((member.gaps(), member.head()), ([].into(), 7));
    }
}

#[test]
fn head_covers_a_payload_that_expires_incomplete() {
    let mut member = Member::subscribed();
    member.receive_pending(message(2));
    member.validate(2, true);
    member.receive_pending(fragment(3));
    member.pass_window();
    assert_eq!((member.gaps(), member.head()), ([(3, 3)].into(), 3));
}

#[test]
fn head_covers_a_pending_message_from_before_the_start() {
    let mut member = Member::new(Duration::from_secs(1));
    member.receive_pending(MessageCopy { age: BEFORE_START as u32, ..message(2) });
    assert_eq!((member.gaps(), member.head()), ([].into(), 2));
}

#[test]
fn head_covers_a_loss_before_a_rejected_message() {
    let mut member = Member::subscribed();
    member.receive_pending(MessageCopy { recent: 0, ..message(3) });
    member.validate(3, false);
    assert_eq!((member.gaps(), member.head()), ([(2, 2)].into(), 1));
    member.receive_head(message(2), message(2));
    assert_eq!((member.gaps(), member.head()), ([].into(), 2));
    member.receive_head(message(3), message(2));
    member.pass_window();
    assert_eq!((member.gaps(), member.head()), ([].into(), 2), "message 3 was rejected");
}

#[test]
fn refused_message_without_a_signature_does_not_advance_the_head() {
    let mut member = Member::subscribed();
    let Member { host, journal } = &mut member;
    let Arrival::New(kept) = journal.record_copy(host, &message(2), PEER) else { panic!() };
    journal.refuse(host, ORIGIN, kept);
    assert_eq!((member.gaps(), member.head()), ([(2, 2)].into(), 1));
}

fn with_continuations(sequence: u64, total: u64) -> MessageCopy<'static> {
    MessageCopy {
        continuation_count: ContinuationCount { total, recent: total },
        ..message(sequence)
    }
}

#[test]
fn payload_that_expires_in_parts_is_one_gap() {
    // The head is a later message, the last fragment, or an earlier one because the origin is still sending.
    for first_head in [with_continuations(8, 4), fragment(7), fragment(4), fragment(3)] {
        let mut member = Member::subscribed();
        member.receive_head(first_head, fragment(3));
        assert_eq!(member.gaps(), [(2, 3)]);
        member.receive_head(fragment(7), fragment(5));
        member.receive_head(fragment(7), fragment(7));
        assert_eq!(member.gaps(), [], "after {first_head:?}");
    }
}

#[test]
fn payload_that_expires_in_parts_below_an_arrival_is_one_gap() {
    let mut member = Member::subscribed();
    member.receive_pending(with_continuations(8, 4));
    member.receive_head(with_continuations(8, 4), fragment(4));
    member.receive_head(with_continuations(8, 4), fragment(7));
    assert_eq!(member.gaps(), [(2, 3)]);
}

#[test]
fn false_continuation_count_hides_no_loss_after_a_gap() {
    let mut member = Member::subscribed();
    member.receive_head(message(2), message(2));
    assert_eq!(member.gaps(), [(2, 2)]);
    // An announcement has no signature.
    let have = message::Have { origin: ORIGIN, high: 1_000, count: 1, age: 0 };
    member.journal.on_have(&mut member.host, have, 2, Duration::ZERO);
    for last in [4, 6] {
        member.receive_head(with_continuations(last, last - 2), with_continuations(last, last - 2));
        assert_eq!(member.gaps(), [(2, 2)]);
    }
}

#[test]
fn false_continuation_count_hides_no_loss_after_a_delivery() {
    let mut member = Member::subscribed();
    member.receive_head(message(9), message(2));
    member.receive_pending(message(3));
    member.validate(3, true);
    assert_eq!(member.gaps(), [(2, 2)]);
    member.receive_head(message(9), with_continuations(5, 2));
    assert_eq!(member.gaps(), [(3, 3)]);
}

#[test]
fn false_continuation_count_hides_no_loss_after_skipped_history() {
    let mut member = Member::new(Duration::from_secs(100));
    member.receive_pending(message(9));
    member.journal.skip_history(&mut member.host, ORIGIN, 2, 0);
    member.receive_head(message(9), with_continuations(5, 3));
    assert_eq!(member.gaps(), [(2, 2)]);
}

#[test]
fn message_between_the_fragments_of_a_lost_payload_is_not_reported_as_lost() {
    let mut member = Member::subscribed();
    member.journal.window.get_mut(&ORIGIN).unwrap().author.credentials = [].into();
    // Message 2 has the sequence numbers 2, 4 and 5.
    let after =
        MessageCopy { continuation_count: ContinuationCount { total: 2, recent: 2 }, ..message(6) };
    for copy in [message(3), after] {
        member.receive_pending(copy);
        member.validate(copy.sequence, true);
    }
    member.pass_window();
    assert_eq!(member.gaps(), [(2, 2)]);
}
