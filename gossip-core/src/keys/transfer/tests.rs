use alloc::vec::Vec;

use super::*;
use crate::membership::testing::id;

const SECOND: Duration = Duration::from_secs(1);
const CONFIG: Config = Config::lan();

/// A transfer in virtual time, with a pass from member 1.
struct Running {
    transfer: Transfer,
    now: Instant,
}

impl Running {
    fn new(lacks_keys: bool) -> Self {
        let now = Instant::ORIGIN;
        let mut transfer = Transfer::new(now, &[0; 32]);
        transfer.begin(now, &CONFIG, id(1), lacks_keys);
        Self { transfer, now }
    }

    fn page(&self) -> Page {
        self.transfer.page().unwrap()
    }

    fn width(&self) -> u64 {
        u64::from(self.page().last.0 - self.page().first.0) + 1
    }

    fn reply(&mut self, elapsed: Duration, bytes: usize) {
        self.now = self.now + elapsed;
        self.transfer.on_reply(self.now, &CONFIG, Delivered { bytes, is_progress: true }, None);
    }

    /// Answers all pages immediately, and returns their ranges.
    fn finish(&mut self) -> Vec<(u32, u32)> {
        let next = || {
            let page = self.transfer.page()?;
            self.reply(Duration::ZERO, 1_000);
            Some((page.first.0, page.last.0))
        };
        core::iter::from_fn(next).collect()
    }
}

#[test]
fn fast_link_needs_three_pages() {
    let pages = Running::new(true).finish();
    assert_eq!(pages, [(0, 0x00ff_ffff), (0x0100_0000, 0x10ff_ffff), (0x1100_0000, u32::MAX)]);
}

#[test]
fn pages_aim_at_a_third_of_the_timeout() {
    let mut running = Running::new(true);
    let third = CONFIG.requests.timeout / 3;
    running.reply(third / 3, 100_000);
    assert_eq!(running.width(), 3 * FIRST_WIDTH);
    running.reply(third * 2, 300_000);
    assert_eq!(running.width(), 3 * FIRST_WIDTH / 2);
}

#[test]
fn slow_small_reply_does_not_shrink_pages() {
    let mut running = Running::new(true);
    running.reply(9 * SECOND, MIN_REPLY as usize);
    assert_eq!(running.width(), FIRST_WIDTH);
}

#[test]
fn truncated_page_resumes_where_the_reply_stopped() {
    for rest in [ShortId(0), ShortId(1_000)] {
        let mut running = Running::new(true);
        let reply = Delivered { bytes: 1 << 20, is_progress: true };
        running.transfer.on_reply(running.now, &CONFIG, reply, Some(rest));
        assert_eq!(running.page().first, rest);
        assert_eq!(running.finish().last().unwrap().1, u32::MAX);
    }
}

#[test]
fn successor_takes_over_after_a_turn_and_ends_the_pass() {
    let mut running = Running::new(true);
    running.transfer.on_difference(id(2));
    running.transfer.on_difference(id(1));
    running.reply(5 * SECOND, MIN_REPLY as usize);
    assert_eq!(running.page().source, id(1));
    running.reply(5 * SECOND, MIN_REPLY as usize);
    assert_eq!(running.page().source, id(2));
    let pages = running.finish();
    assert_eq!(pages[0].0, 2 * FIRST_WIDTH as u32);
    assert!(pages.array_windows().all(|[page, next]| page.1.wrapping_add(1) == next.0));
    assert_eq!(pages.last().unwrap().1, u32::MAX);
}

#[test]
fn cooldown_separates_passes() {
    let mut running = Running::new(true);
    running.finish();
    assert!(!running.transfer.may_begin(running.now));
    assert!(running.transfer.may_begin(running.now + SECOND));
}

#[test]
fn failed_page_is_narrowed_and_then_skipped() {
    let mut running = Running::new(true);
    running.reply(SECOND, 100_000);
    let first = running.page().first;
    running.transfer.on_failure(running.now, &CONFIG);
    assert_eq!((running.page().first, running.width()), (first, FIRST_WIDTH));
    running.transfer.on_failure(running.now, &CONFIG);
    assert!(running.transfer.page().is_none() && !running.transfer.can_pull(running.now));

    running.transfer.begin(running.now, &CONFIG, id(2), true);
    assert_eq!(running.page().first.0, first.0 + FIRST_WIDTH as u32);
    assert!(!running.transfer.can_pull(running.now), "streams may be blocked");
    assert_eq!(running.width(), FIRST_WIDTH / 4);
}

#[test]
fn declined_pass_ends_unless_keys_are_missing() {
    for lacks_keys in [false, true] {
        let mut running = Running::new(lacks_keys);
        running.transfer.on_declined(running.now, &CONFIG);
        assert_eq!(running.transfer.page().is_some(), lacks_keys);
    }
}
