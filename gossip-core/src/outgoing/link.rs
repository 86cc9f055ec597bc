//! The path to one member: when a lane may transmit, and the timed pings that measure the queueing delay.
//!
//! Pings measure the delay because it then includes no handler's time, and because every release answers them.
//!
//! - A lane may transmit while it has less than the [window](Window) in flight.
//! - A request is in flight until its reply.
//! - A datagram has no ack of its own. It is in flight until a later ping is answered or lost. Pacing instead would
//!   make the queue oscillate, because a rate does not fall by itself as the queue grows.
//! - After a failed attempt, a lane makes one attempt at a time, at growing and jittered intervals, until one succeeds.
//!
//! Whoever sends the bytes is charged, also for retransmissions. A callee thus protects its own link from any caller.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::take;
use core::ops::Range;
use core::time::Duration;

use super::rtt::{Micros, Rtt, TARGET};
use super::window::Window;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::time::micros;
use crate::transport::lane::Lane;
use crate::util::backoff::Backoff;
use crate::{Address, Instant, NodeId};

/// Bytes that a transmission counts besides its payload.
const HEADER: u64 = 80;

/// A ping that only measures needs this time since the last one, and this many bytes unless the window limits a flow.
const PING_INTERVAL: Micros = 20_000;
const PING_BYTES: u64 = 4_000;
const MAX_PING_TIMEOUT: Micros = 1_000_000;

/// Timeouts in a row that show blocked datagrams rather than a queue. Only requests then resize the window.
const MAX_TIMEOUTS: u8 = 8;

/// The first interval between attempts, and its growth: up to 320 ms.
const RETRY_DELAY: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Backoff = Backoff::new(5);

/// The idle times after which a flow and a link are forgotten.
const FLOW_TTL: Micros = 2_000_000;
const LINK_TTL: Micros = 60_000_000;

#[derive(Clone, Debug)]
pub(super) struct Link {
    window: Window,
    rtt: Rtt,
    /// Sorted by lane.
    flows: Vec<Flow>,
    used_at: Micros,
    /// The pings and the datagrams in flight, in the order in which they left.
    pings: VecDeque<Ping>,
    datagrams: VecDeque<Datagrams>,
    /// The number of the next ping, and when the last one left.
    next_ping: u32,
    pinged_at: Micros,
    /// The last pings that have timed out. After a sudden rise of the RTT, only their acks show it.
    overdue: VecDeque<Ping>,
    /// The pings in a row that have timed out.
    timeouts: u8,
    /// The bytes since the last ping: of all transmissions, and of datagrams.
    bytes_since_ping: u64,
    datagram_bytes_since_ping: u64,
    /// When the window was last resized.
    resized_at: Micros,
    /// Whether a full queue has lost a ping since then.
    has_dropped: bool,
    /// The time between pings while flows are limited, but start little.
    ping_gap: Micros,
}

#[derive(Clone, Copy, Debug)]
struct Ping {
    number: u32,
    nonce: u32,
    sent_at: Micros,
}

/// Consecutive datagrams of one lane, and the ping that follows them.
#[derive(Clone, Copy, Debug)]
struct Datagrams {
    lane: Lane,
    ping: u32,
    bytes: u64,
}

/// What one lane has transmitted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flow {
    lane: Lane,
    in_flight: u64,
    /// Set after a failed attempt, with the time of the next.
    backoff: Option<(Backoff, Instant)>,
    /// The recent minimum duration of its calls, including their handler.
    latency: Micros,
    used_at: Micros,
}

impl Flow {
    fn is_limited(&self, window: &Window) -> bool {
        2 * self.in_flight >= window.size
    }

    /// Begins to back off after a failed attempt, by the `backoff` of its operation. That grows for the next time.
    pub(super) fn on_failure<A>(&mut self, cx: &mut Context<'_, A>, backoff: &mut Backoff) {
        if self.backoff.is_none() {
            self.delay_attempt(cx, *backoff);
        }
        backoff.increase(MAX_BACKOFF);
    }

    pub(super) fn end_backoff(&mut self) {
        self.backoff = None;
    }

    pub(super) fn on_response(&mut self, elapsed: Duration) {
        let sample = micros(elapsed);
        let smoothed = if self.latency == 0 { sample } else { (7 * self.latency + sample) / 8 };
        // It falls at once, or the retries of lost calls would delay further retries.
        self.latency = smoothed.min(sample);
    }

    fn delay_attempt<A>(&mut self, cx: &mut Context<'_, A>, backoff: Backoff) {
        let delay = backoff.jittered_delay(RETRY_DELAY, &mut cx.transport.requests.rng);
        self.backoff = Some((backoff, cx.now + delay));
    }
}

impl Link {
    /// Creates a link, and sends a ping that measures it before this node has a queue.
    pub(super) fn open<A: Address>(cx: &mut Context<'_, A>, to: NodeId) -> Self {
        let now = cx.now.as_micros();
        let mut link = Self {
            window: Window::new(),
            rtt: Rtt::default(),
            flows: Vec::new(),
            used_at: now,
            pings: VecDeque::new(),
            datagrams: VecDeque::new(),
            // An ack for a forgotten link must not match.
            next_ping: now as u32,
            pinged_at: now,
            overdue: VecDeque::new(),
            timeouts: 0,
            bytes_since_ping: 0,
            datagram_bytes_since_ping: 0,
            resized_at: now,
            has_dropped: false,
            ping_gap: 0,
        };
        link.ping(cx, to);
        link
    }

    fn position(&self, lane: Lane) -> Result<usize, usize> {
        self.flows.binary_search_by_key(&lane, |flow| flow.lane)
    }

    pub(super) fn flow(&mut self, lane: Lane) -> Option<&mut Flow> {
        self.position(lane).ok().map(|index| &mut self.flows[index])
    }

    /// Returns when a lane may transmit, or `None` while it fills the window.
    pub(super) fn ready_at(&self, now: Instant, lane: Lane) -> Option<Instant> {
        let Ok(index) = self.position(lane) else { return Some(now) };
        let Flow { in_flight, backoff, .. } = self.flows[index];
        let drained_at = self.rtt.paused_until(now.as_micros()).map_or(now, Instant::from_micros);
        let ready_at = backoff.map_or(drained_at, |(_, at)| at.max(drained_at));
        (in_flight < self.window.size).then_some(ready_at)
    }

    /// Returns the time within which a call usually has its response.
    pub(super) fn latency(&self, lane: Lane) -> Duration {
        let own = self.position(lane).map_or(0, |index| self.flows[index].latency);
        Duration::from_micros(own.max(self.rtt.current))
    }

    pub(super) fn retry_now(&mut self) {
        for (_, at) in self.flows.iter_mut().filter_map(|flow| flow.backoff.as_mut()) {
            *at = Instant::ORIGIN;
        }
    }

    pub(super) fn on_request_ended(
        &mut self,
        now: Instant,
        lane: Lane,
        len: usize,
        awaited: &Range<Instant>,
    ) {
        let Ok(index) = self.position(lane) else { return };
        let now = now.as_micros();
        let awaited = awaited.start.as_micros()..awaited.end.as_micros();
        let bytes = len as u64 + HEADER;
        let flow = &mut self.flows[index];
        self.window.delivered += if now < awaited.end { bytes } else { 0 };
        self.window.on_request_ended(now, &self.rtt, awaited, flow.in_flight);
        flow.in_flight -= bytes;
        flow.used_at = now;
        self.used_at = now;
    }

    pub(super) fn on_transmit<A>(&mut self, cx: &mut Context<'_, A>, lane: Lane, len: usize) {
        let now = cx.now.as_micros();
        let bytes = len as u64 + HEADER;
        let index = self.position(lane).unwrap_or_else(|index| {
            let flow = Flow { lane, in_flight: 0, backoff: None, latency: 0, used_at: now };
            self.flows.insert(index, flow);
            index
        });
        let flow = &mut self.flows[index];
        flow.in_flight += bytes;
        flow.used_at = now;
        if let Some((mut backoff, _)) = flow.backoff {
            backoff.increase(MAX_BACKOFF);
            flow.delay_attempt(cx, backoff);
        }
        self.window.is_limited |= flow.is_limited(&self.window);
        self.used_at = now;
        self.bytes_since_ping += bytes;
        if !lane.is_datagram {
            return self.window.on_request(len as u64);
        }
        self.datagram_bytes_since_ping += bytes;
        match self.datagrams.back_mut() {
            Some(last) if (last.lane, last.ping) == (lane, self.next_ping) => last.bytes += bytes,
            _ => self.datagrams.push_back(Datagrams { lane, ping: self.next_ping, bytes }),
        }
    }

    fn ping<A: Address>(&mut self, cx: &mut Context<'_, A>, to: NodeId) {
        let number = self.next_ping;
        let nonce = cx.table.cookie(&to, u8::MAX) ^ number;
        cx.push(Effect::Ping { to, nonce, attach: None, ring: None });
        self.pings.push_back(Ping { number, nonce, sent_at: cx.now.as_micros() });
        self.pinged_at = cx.now.as_micros();
        self.next_ping = number.wrapping_add(1);
        self.bytes_since_ping = 0;
        self.datagram_bytes_since_ping = 0;
    }

    /// Ends the oldest ping, and with it the flight of the datagrams before it.
    fn pop_ping(&mut self, is_acked: bool) -> Option<Ping> {
        let ping = self.pings.pop_front()?;
        while let Some(datagrams) = self.datagrams.pop_front_if(|it| it.ping == ping.number) {
            if let Ok(index) = self.position(datagrams.lane) {
                self.flows[index].in_flight -= datagrams.bytes;
            }
            self.window.delivered += if is_acked { datagrams.bytes } else { 0 };
        }
        // Without a queue, a loss is random, or shows a pause or an outage. A smaller window cures none of these.
        self.has_dropped |= !is_acked && self.rtt.may_be_queued();
        Some(ping)
    }

    pub(super) fn forget_pings(&mut self) {
        while self.pop_ping(true).is_some() {}
    }

    /// Returns whether an ack answers a ping in flight. Those before it are then lost.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        wall_millis: u64,
        nonce: u32,
        probed_rtt: Option<Duration>,
    ) -> bool {
        let now = now.as_micros();
        if let Some(late) = self.overdue.iter().position(|ping| ping.nonce == nonce)
            && let Some(ping) = self.overdue.remove(late)
        {
            self.rtt.on_ack(now, now - ping.sent_at);
        }
        let Some(position) = self.pings.iter().position(|ping| ping.nonce == nonce) else {
            return false;
        };
        if let Some(rtt) = probed_rtt {
            self.rtt.assume_base(micros(rtt));
        }
        let was_limited = self.window.is_limited;
        for _ in 0..position {
            self.pop_ping(false);
        }
        let Some(ping) = self.pop_ping(true) else { return false };
        self.timeouts = 0;
        self.rtt.on_ack(now, (now - ping.sent_at).max(1));
        self.overdue.clear();
        self.resize(now, ping, true);
        if self.resized_at == now {
            self.rtt.plan_drain(now, wall_millis, was_limited);
        }
        true
    }

    /// Handles the pings that have timed out. Returns whether the link is still in use.
    pub(super) fn on_timeout(&mut self, now: Instant) -> bool {
        let now = now.as_micros();
        while self.ping_timeout().is_some_and(|at| at <= now) {
            self.on_ping_timeout(now);
        }
        if self.has_requests() {
            self.used_at = now;
        }
        now < self.used_at + LINK_TTL
    }

    fn has_requests(&self) -> bool {
        self.flows.iter().any(|flow| !flow.lane.is_datagram && flow.in_flight > 0)
    }

    /// Handles the timeout of the oldest ping. Beside a queue, it counts as a sample.
    fn on_ping_timeout(&mut self, now: Micros) {
        let Some(ping) = self.pop_ping(false) else { return };
        self.overdue.retain(|it| now < it.sent_at + MAX_PING_TIMEOUT + self.rtt.base);
        self.overdue.push_back(ping);
        self.timeouts = self.timeouts.saturating_add(1);
        if self.timeouts >= MAX_TIMEOUTS {
            self.rtt.forget_queue();
            self.has_dropped = false;
        } else if self.has_dropped {
            self.rtt.add(now - ping.sent_at);
        }
        self.resize(now, ping, false);
    }

    /// Resizes the window after a ping has ended, once per RTT.
    fn resize(&mut self, now: Micros, ping: Ping, is_acked: bool) {
        let Self { window, rtt, flows, .. } = self;
        if ping.sent_at < self.resized_at {
            return;
        }
        self.resized_at = now;
        if is_acked || self.has_dropped || rtt.base == 0 || self.timeouts >= MAX_TIMEOUTS {
            window.on_sample(rtt, take(&mut self.has_dropped));
        }
        self.ping_gap = if rtt.queueing_delay() > TARGET || !is_acked {
            (2 * self.ping_gap).max(rtt.current).min(MAX_PING_TIMEOUT)
        } else {
            0
        };
        flows.retain(|flow| flow.in_flight > 0 || now < flow.used_at + FLOW_TTL);
        window.is_limited = flows.iter().any(|flow| flow.is_limited(window));
        if !self.has_requests() {
            self.window.burst /= 2;
        }
    }

    /// Returns when the oldest ping counts as lost.
    fn ping_timeout(&self) -> Option<Micros> {
        let Rtt { base, latest, .. } = self.rtt;
        let timeout = if base == 0 { MAX_PING_TIMEOUT } else { 2 * latest + 4 * TARGET };
        Some(self.pings.front()?.sent_at + timeout.min(MAX_PING_TIMEOUT + base))
    }

    /// Returns when the next ping is due.
    fn ping_due(&self) -> Option<Micros> {
        let Self { window, rtt, .. } = self;
        // An ack releases these datagrams as one burst, which must stay well below the target.
        let burst = window.size * (TARGET / 2) / rtt.current.max(TARGET);
        if self.datagram_bytes_since_ping >= burst.max(PING_BYTES).min(window.size / 2) {
            return Some(0);
        }
        let interval = if window.is_growing() { 0 } else { PING_INTERVAL };
        let gap = if self.bytes_since_ping >= PING_BYTES {
            Some(0)
        } else {
            window.is_limited.then_some(self.ping_gap)
        };
        let sample_at =
            gap.filter(|_| self.pings.is_empty()).map(|gap| self.resized_at + interval.max(gap));
        let probe_at = rtt.probe_at().filter(|&at| self.pinged_at < at);
        sample_at.into_iter().chain(probe_at).min()
    }

    /// Sends a ping if one is due. Returns the time of the next timer.
    pub(super) fn poll<A: Address>(&mut self, cx: &mut Context<'_, A>, to: NodeId) -> Instant {
        if self.ping_due().is_some_and(|at| at <= cx.now.as_micros()) {
            self.ping(cx, to);
        }
        let next = self.ping_timeout().into_iter().chain(self.ping_due()).min();
        Instant::from_micros(next.unwrap_or(self.used_at + LINK_TTL))
    }
}
