//! The goodput of calls and reliable sends that are offered faster than they can be served, in virtual time.

use std::time::Duration;

use futures_util::future::join_all;
use gossip_tokio::Gossip;
use gossip_tokio::testing::{Link, Network};
use tokio::time::{Instant, sleep, sleep_until};

use crate::nodes::{address, udp_cluster};

const MS: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(1);

/// A load with one bottleneck.
#[derive(Clone, Copy, Debug)]
struct Load {
    seed: u64,
    /// The length of a response, or `None` for reliable sends.
    response: Option<usize>,
    len: usize,
    rtt: Duration,
    /// Further members near the caller, which lower its mean RTT.
    neighbors: u8,
    mbit: Option<f64>,
    loss: f64,
    work: Duration,
    /// The handler takes up to this much longer.
    spread: Duration,
    /// One call in this many takes this time instead.
    outlier: Option<(u32, Duration)>,
    /// Whether the handler finishes one call before it reads the next.
    is_serial: bool,
    /// After this time, the callee pauses for as long.
    pause: Option<Duration>,
}

const CALLS: Load = Load {
    seed: 1,
    response: Some(4),
    len: 100,
    rtt: Duration::from_millis(2),
    neighbors: 0,
    mbit: None,
    loss: 0.0,
    work: Duration::ZERO,
    spread: Duration::ZERO,
    outlier: None,
    is_serial: false,
    pause: None,
};

impl Load {
    async fn start(self) -> (Network, Vec<Gossip>) {
        let network = Network::new(self.seed);
        network.set_latency_between(address(1), address(2), self.rtt / 2);
        network.set_rate_limit([address(1)], self.mbit.map(Link::mbit));
        let nodes = udp_cluster(&network, 2 + self.neighbors).await;
        let mut events = nodes[1].events();
        tokio::spawn(async move { while events.next().await.is_some() {} });
        let mut questions = nodes[1].questions("get");
        tokio::spawn(async move {
            let mut count = 0;
            while let Some(question) = questions.next().await {
                count += 1;
                let outlier = self.outlier.filter(|(period, _)| count % period == 0);
                let usual = self.work + self.spread * (count * 61 % 100) / 100;
                let handler = tokio::spawn(async move {
                    sleep(outlier.map_or(usual, |(_, work)| work)).await;
                    question.answer(vec![7; self.response.unwrap_or(0)]).is_ok()
                });
                if self.is_serial {
                    handler.await.unwrap();
                }
            }
        });
        sleep(10_000 * MS).await;
        network.set_loss(self.loss);
        (network, nodes)
    }

    /// Offers a rate for a time. Returns for each operation when it succeeded, since the start.
    async fn offer(self, rate: u32, seconds: u32) -> Vec<Option<Duration>> {
        let (network, nodes) = self.start().await;
        let start = Instant::now();
        if let Some(pause) = self.pause {
            tokio::spawn(async move {
                sleep(pause).await;
                network.pause(address(2));
                sleep(pause).await;
                network.resume(address(2));
            });
        }
        let mut tasks = Vec::new();
        for turn in 0..seconds * rate {
            sleep_until(start + turn * 1_000 * MS / rate).await;
            let payload = vec![7; self.len];
            tasks.push(if self.response.is_some() {
                let call = nodes[0].call(nodes[1].id(), "get", payload, TIMEOUT);
                tokio::spawn(async move { call.await.ok().map(|_| start.elapsed()) })
            } else {
                let send = nodes[0].send_reliable(nodes[1].id(), payload, TIMEOUT);
                tokio::spawn(async move { send.await.ok().map(|()| start.elapsed()) })
            });
        }
        join_all(tasks).await.into_iter().map(Result::unwrap).collect()
    }

    /// Returns the successes per second, after three seconds at that rate.
    async fn goodput(self, rate: u32, seconds: u32) -> u32 {
        let measured = 3_000 * MS..(3 + seconds) * 1_000 * MS;
        let successes = self.offer(rate, 3 + seconds).await.into_iter().flatten();
        successes.filter(|at| measured.contains(at)).count() as u32 / seconds
    }

    /// Offers a rate for 20 s, and returns the percentage that succeeds.
    async fn success_rate(self, rate: u32) -> usize {
        let outcomes = self.offer(rate, 20).await;
        100 * outcomes.iter().flatten().count() / outcomes.len()
    }

    /// Returns how long after the pause the last operation started that failed.
    async fn recovery_time(self, rate: u32) -> Duration {
        let last_failure = self.offer(rate, 15).await.iter().rposition(Option::is_none);
        let turn = last_failure.expect("the pause is longer than the timeout");
        (turn as u32 * 1_000 * MS / rate).saturating_sub(2 * self.pause.unwrap())
    }

    /// Checks that the load sustains a rate, and keeps 90% of its peak at two and at ten times that rate.
    async fn assert_keeps(self, rate: u32, seconds: u32) {
        let mut peak = rate;
        for factor in [1, 2, 10] {
            let goodput = self.goodput(factor * rate, seconds).await;
            peak = peak.max(goodput);
            assert!(10 * goodput >= 9 * peak, "{goodput}/s of {factor} × {rate}/s: {self:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_topic_sustains_a_thousand_calls_per_second_at_80_ms() {
    assert_eq!(Load { rtt: 80 * MS, ..CALLS }.goodput(1_000, 2).await, 1_000);
}

#[tokio::test(start_paused = true)]
async fn cache_hits_do_not_make_a_slow_handler_look_congested() {
    for period in [10, 100] {
        let load = Load { work: 100 * MS, outlier: Some((period, Duration::ZERO)), ..CALLS };
        assert!(load.offer(600, 4).await.iter().all(Option::is_some), "one in {period}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_handler_with_spare_capacity_recovers_at_once_after_a_pause() {
    for (work, rate, pause) in [(400, 60, 2), (600, 40, 2), (800, 30, 2), (800, 30, 4)] {
        let handler = Load { work: (work - 50) * MS, spread: 100 * MS, ..CALLS };
        for len in [100, 2_000] {
            let load = Load { len, pause: Some(pause * 1_000 * MS), ..handler };
            assert_eq!(load.recovery_time(rate).await, Duration::ZERO, "{load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sends_at_high_rtt_recover_soon_after_a_pause() {
    let load = Load { response: None, rtt: 350 * MS, pause: Some(2_300 * MS), ..CALLS };
    let time = load.recovery_time(26).await;
    assert!(time <= 2 * TIMEOUT, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn new_connections_at_high_rtt_do_not_count_as_overload() {
    // The window allows 45 per second, but the first round waits for handshakes.
    let outcomes = Load { response: None, rtt: 350 * MS, ..CALLS }.offer(35, 8).await;
    let last_failure = outcomes.iter().rposition(Option::is_none);
    assert!(last_failure < Some(52), "{last_failure:?} began after 1.5 s");
}

#[tokio::test(start_paused = true)]
async fn responses_that_waited_for_a_dial_do_not_close_the_connection() {
    // A response has time for one round trip, and only a cache hit also for a dial.
    let tight = Load { work: 911 * MS, rtt: 80 * MS, response: Some(20_000), ..CALLS };
    let percent = Load { outlier: Some((20, MS)), ..tight }.success_rate(20).await;
    assert!(percent >= 90, "{percent}%");
}

#[tokio::test(start_paused = true)]
async fn large_responses_at_high_rtt_recover_soon_after_a_pause() {
    for (rtt, work, rate) in [(200, 575, 30), (350, 290, 15)] {
        let far = Load { rtt: rtt * MS, work: work * MS, response: Some(2_000), ..CALLS };
        let time = Load { pause: Some(3_000 * MS), ..far }.recovery_time(rate).await;
        assert!(time <= TIMEOUT, "{time:?} at {rtt} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn handler_that_is_sometimes_too_slow_fails_no_other_calls() {
    for (rtt, in_time) in [(80, 70), (200, 50), (320, 30)] {
        let load = Load { work: 500 * MS, spread: 600 * MS, rtt: rtt * MS, neighbors: 5, ..CALLS };
        assert_eq!(load.success_rate(30).await, in_time, "at {rtt} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn long_polls_that_end_late_fail_no_other_calls() {
    for (work, rtt, len) in [(900, 300, 4), (720, 300, 2_000), (950, 80, 2_000)] {
        for neighbors in [0, 5] {
            let polls = Load { work: work * MS, rtt: rtt * MS, response: Some(len), ..CALLS };
            let load = Load { outlier: Some((20, 100 * MS)), neighbors, ..polls };
            assert_eq!(load.success_rate(30).await, 5, "{load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn handlers_that_hang_do_not_make_waiting_calls_look_late() {
    let load = Load { work: 2 * TIMEOUT, outlier: Some((10, 100 * MS)), ..CALLS };
    assert_eq!(load.success_rate(50).await, 10);
}

#[tokio::test(start_paused = true)]
async fn packet_loss_at_high_rtt_does_not_count_as_overload() {
    let (_network, nodes) = Load { rtt: 250 * MS, neighbors: 30, ..CALLS }.start().await;
    assert_eq!(nodes[0].rtt(&nodes[0].id(), &nodes[1].id()), None, "the callee is not monitored");
    for (neighbors, loss, rate, least) in [(0, 0.1, 10, 75), (5, 0.05, 20, 85), (30, 0.05, 20, 85)]
    {
        let lossy = Load { rtt: 250 * MS, neighbors, loss, ..CALLS };
        for load in [lossy, Load { response: None, len: 10_000, ..lossy }] {
            let percent = load.success_rate(rate).await;
            assert!(percent >= least, "{percent}%: {load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_slow_job_of_a_serial_handler_does_not_count_as_overload() {
    let load = Load { work: 20 * MS, outlier: Some((200, 600 * MS)), is_serial: true, ..CALLS };
    assert!(load.offer(40, 12).await.iter().all(Option::is_some));
}

#[tokio::test(start_paused = true)]
async fn callers_that_share_a_link_keep_its_goodput() {
    const SECONDS: u32 = 20;
    let network = Network::new(1);
    network.set_latency(9 * MS);
    // The idle members keep the cluster-wide RTT estimate low.
    let nodes = udp_cluster(&network, 19).await;
    network.set_rate_limit([address(1)], Some(Link::mbit(2.0)));
    let mut questions = nodes[0].questions("get");
    tokio::spawn(async move {
        while let Some(question) = questions.next().await {
            question.answer("done").unwrap();
        }
    });
    sleep(10_000 * MS).await;
    let start = Instant::now();
    let mut tasks = Vec::new();
    for turn in 0..SECONDS * 350 {
        sleep_until(start + turn * 1_000 * MS / 350).await;
        let call = nodes[1 + turn as usize % 2].call(nodes[0].id(), "get", [7; 1_000], TIMEOUT);
        tasks.push(tokio::spawn(async move { call.await.ok().map(|_| start.elapsed()) }));
    }
    let mut quarters = [0; 5];
    for at in join_all(tasks).await.into_iter().filter_map(Result::unwrap) {
        quarters[(at.as_secs() * 4) as usize / SECONDS as usize] += 1;
    }
    // The link carries about 1,130 calls in a quarter.
    assert!(quarters[..4].iter().all(|&calls| calls >= 1_020), "{quarters:?}");
}

#[tokio::test(start_paused = true)]
async fn limits_on_open_operations_shed_only_the_excess_load() {
    Load { work: 300 * MS, ..CALLS }.assert_keeps(315, 3).await;
    Load { len: 2_000, rtt: 80 * MS, ..CALLS }.assert_keeps(195, 2).await;
    Load { response: None, rtt: 80 * MS, ..CALLS }.assert_keeps(195, 2).await;
}

#[tokio::test(start_paused = true)]
async fn calls_that_need_most_of_their_timeout_shed_only_the_excess_load() {
    let slow = Load { work: 700 * MS, ..CALLS };
    let cached = Load { outlier: Some((2, MS)), ..slow };
    let far = Load { rtt: 700 * MS, ..CALLS };
    // With these rates, FIFO would leave each call over half its timeout, which is still too little.
    for (load, capacity) in [(slow, 45), (cached, 90), (far, 45)] {
        for percent in [110, 120, 135] {
            let goodput = load.goodput(capacity * percent / 100, 15).await;
            assert!(10 * goodput >= 9 * capacity, "{goodput}/s at {percent}%: {load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn serial_handler_sheds_only_the_excess_load() {
    Load { work: 49 * MS, is_serial: true, ..CALLS }.assert_keeps(20, 5).await;
    let slight = Load { work: 100 * MS, rtt: 80 * MS, is_serial: true, ..CALLS };
    assert!(slight.goodput(11, 100).await >= 9);
    // It can serve 57 calls in that time.
    let slow = Load { work: 700 * MS, is_serial: true, ..CALLS };
    assert!(slow.offer(4, 40).await.iter().flatten().count() >= 52);
}

#[tokio::test(start_paused = true)]
async fn slow_link_sheds_only_the_excess_load() {
    let slow = Load { mbit: Some(2.0), ..CALLS };
    Load { len: 23_000, ..slow }.assert_keeps(10, 20).await;
    Load { response: Some(23_000), ..slow }.assert_keeps(10, 20).await;
    Load { response: None, len: 23_000, ..slow }.assert_keeps(10, 20).await;
    Load { len: 1_000, ..slow }.assert_keeps(220, 3).await;
}

#[tokio::test(start_paused = true)]
async fn slow_handler_does_not_hide_a_full_link() {
    // The link carries 30 responses per second, so a window of 32 is only slightly late.
    let load = Load { work: 500 * MS, response: Some(8_000), mbit: Some(2.0), ..CALLS };
    let goodput = load.goodput(60, 30).await;
    assert!(goodput >= 24, "{goodput}/s");
}

#[tokio::test(start_paused = true)]
async fn payloads_that_need_much_of_their_timeout_keep_a_slow_link_useful() {
    let slow = Load { mbit: Some(2.0), ..CALLS };
    for len in [100_000, 150_000] {
        for load in [Load { response: None, len, ..slow }, Load { response: Some(len), ..slow }] {
            let bytes = len * load.offer(10, 60).await.iter().flatten().count();
            // The link carries 14.4 MB in that time.
            assert!(bytes >= 10_500_000, "{bytes} bytes: {load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn responses_do_not_keep_waiting_for_each_others_timeouts() {
    // A response needs over 400 ms, and one that has waited for a timeout has 500 ms left.
    let slow = Load { mbit: Some(2.0), rtt: 60 * MS, response: Some(100_000), ..CALLS };
    let successes = Load { spread: 500 * MS, ..slow }.offer(2, 60).await.iter().flatten().count();
    assert!(successes >= 70, "{successes} of 120");
}

#[tokio::test(start_paused = true)]
async fn responses_without_enough_time_leave_a_slow_link_to_the_others() {
    // A response needs about 500 ms, so only half of them have enough time.
    let slow = Load { mbit: Some(0.5), response: Some(30_000), spread: TIMEOUT, ..CALLS };
    let successes = slow.offer(2, 60).await.iter().flatten().count();
    assert!(successes >= 26, "{successes} of 120");
}

#[tokio::test(start_paused = true)]
async fn recovered_link_sheds_no_response() {
    for (timeout, slow_calls) in [(TIMEOUT, 6), (TIMEOUT, 8), (2 * TIMEOUT, 12)] {
        let load = Load { response: Some(20_000), work: 50 * MS, ..CALLS };
        let (network, nodes) = load.start().await;
        let call = |timeout| nodes[0].call(nodes[1].id(), "get", [7], timeout);
        network.set_rate_limit([address(1)], Some(Link::mbit(0.05).queue(100 * MS)));
        for _ in 0..slow_calls {
            tokio::spawn(call(timeout));
            sleep(500 * MS).await;
        }
        network.set_rate_limit([address(1)], None);
        sleep(timeout).await;
        for turn in 0..10 {
            assert!(call(500 * MS).await.is_ok(), "call {turn} after {slow_calls} slow ones");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn large_responses_succeed_as_soon_as_a_link_recovers() {
    for (interval, spread) in [(110, 0), (310, 0), (310, 400), (500, 400)] {
        let load =
            Load { seed: 3, response: Some(20_000), work: 50 * MS, spread: spread * MS, ..CALLS };
        let (network, nodes) = load.start().await;
        let offer = async |link| {
            network.set_rate_limit([address(1)], link);
            let mut calls = Vec::new();
            for _ in 0..6_000 / interval {
                calls.push(tokio::spawn(nodes[0].call(nodes[1].id(), "get", [7], TIMEOUT)));
                sleep(interval * MS).await;
            }
            calls
        };
        // The full queue also drops SYNs.
        offer(Some(Link::mbit(0.05).queue(100 * MS))).await;
        for (turn, call) in offer(None).await.into_iter().enumerate() {
            let failure = call.await.unwrap().err();
            assert_eq!(failure, None, "call {turn}, every {interval} ms: {load:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn calls_and_sends_share_the_requests_to_a_member() {
    let (_, nodes) = Load { rtt: 80 * MS, ..CALLS }.start().await;
    let to = nodes[1].id();
    let _calls =
        Vec::from_iter((0..1_000).map(|_| nodes[0].call(to, "get", [7; 2_000], 10 * TIMEOUT)));
    assert_eq!(nodes[0].send_reliable(to, "job", TIMEOUT).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn long_queue_without_excess_load_fails_nothing() {
    let serial = Load { work: 49 * MS, is_serial: true, ..CALLS };
    let sends = Load { response: None, rtt: 50 * MS, ..CALLS };
    for (load, workers) in [(serial, 18), (Load { work: 49 * MS, ..CALLS }, 600), (sends, 200)] {
        let (_, nodes) = load.start().await;
        let to = nodes[1].id();
        let work = async |_| {
            for _ in 0..5 {
                match load.response {
                    Some(_) => drop(nodes[0].call(to, "get", "", TIMEOUT).await.unwrap()),
                    None => nodes[0].send_reliable(to, "job", TIMEOUT).await.unwrap(),
                }
            }
        };
        join_all((0..workers).map(work)).await;
    }
}
