//! The rules of each [`DetectorKind`], as data.

use core::time::Duration;

use crate::{Config, DetectorKind};

/// Number of accusers that a verdict needs, if the cluster has that many. A lone accuser may be on a bad link, so that
/// its suspicion never reaches the suspect, which then cannot refute it.
pub(crate) const ACCUSERS_NEEDED: usize = 2;

/// The rules of failure detection.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// Minimum and maximum number of direct pings per probe. A short RTT leaves time for more.
    pub(super) pings: u8,
    pub(super) max_pings: u8,
    /// Rounds of indirect probes.
    pub(super) rounds: u8,
    /// Whether probe timeouts follow the measured RTT.
    pub(super) adapts_to_rtt: bool,
    /// Whether an ack counts if its probe has expired, but the probe's timer has not fired yet.
    pub(super) accepts_late_acks: bool,
    /// Whether a ping tells a suspect about the suspicion.
    pub(super) notifies_suspects: bool,
    /// A relay's nack timeout, in fifths of the probe timeout.
    pub(super) nack_fifths: u32,
    /// Whether only an accuser, a node whose own probe failed, may declare a suspect dead. If not,
    /// any node does once the suspicion timeout expires.
    pub(super) needs_evidence: bool,
    /// Whether a node pings a member before it accepts an unexpected report of its death.
    pub(super) verifies_verdicts: bool,
    /// Whether a node backs off after spurious timeouts.
    pub(super) backs_off: bool,
    /// Whether the outcome of a probe's connection is evidence.
    pub(super) uses_connections: bool,
    /// Interval at which an expired suspicion is rechecked.
    pub(super) recheck_interval: Duration,
    /// Whether an accuser delays its announcement, and longer if the suspect refuted recently.
    pub(super) delays_announcement: bool,
    /// Whether a node that reaches no member withholds its accusations.
    pub(super) detects_isolation: bool,
    /// Whether suspicions wait while this node cannot send.
    pub(super) waits_for_outbox: bool,
    /// Whether a node answers an accusation that it has refuted already.
    pub(crate) repeats_refutations: bool,
    /// Whether a node that keeps being marked as dead delays its refutation.
    pub(crate) damps_flapping: bool,
}

impl Rules {
    pub(crate) fn of(config: &Config) -> Self {
        match config.detector.kind {
            DetectorKind::Swim => Self::swim(config),
            DetectorKind::Rings => Self::rings(config),
        }
    }

    /// Returns the rules of SWIM and memberlist. memberlist forgets a probe at its end, ignores
    /// acks for suspicions, and leaves a refutation to the rumour.
    fn swim(config: &Config) -> Self {
        Self {
            pings: 1,
            max_pings: 1,
            rounds: 1,
            adapts_to_rtt: false,
            accepts_late_acks: false,
            notifies_suspects: config.detector.buddy_system,
            nack_fifths: 4,
            needs_evidence: false,
            verifies_verdicts: false,
            backs_off: false,
            uses_connections: false,
            recheck_interval: Duration::from_micros(1),
            delays_announcement: false,
            detects_isolation: false,
            waits_for_outbox: false,
            repeats_refutations: false,
            damps_flapping: false,
        }
    }

    /// Returns the rules of the default detector.
    ///
    /// Monitors always notify a suspect, because it may have missed the rumour. Relays nack early enough for the second
    /// round of the shortest probe, which starts a third of a probe timeout before the end.
    fn rings(config: &Config) -> Self {
        Self {
            pings: 3,
            max_pings: 5,
            rounds: 3,
            adapts_to_rtt: true,
            accepts_late_acks: true,
            notifies_suspects: true,
            nack_fifths: 1,
            needs_evidence: true,
            verifies_verdicts: true,
            backs_off: true,
            uses_connections: config.detector.connection_evidence && config.requests.enabled,
            recheck_interval: config.detector.probe_interval * 4,
            delays_announcement: true,
            detects_isolation: true,
            waits_for_outbox: true,
            repeats_refutations: true,
            damps_flapping: true,
        }
    }
}
