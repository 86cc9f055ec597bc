//! The last verdicts, and their evidence.

use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Config, FailedProbe, Incarnation, Instant, NodeId};

/// Number of verdicts whose evidence a node remembers.
const MAX_VERDICTS: usize = 256;

/// The remembered part of a verdict.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownVerdict {
    /// The incarnation that was marked as dead. A presumed death has none.
    pub(super) incarnation: Option<Incarnation>,
    pub(super) suspected: Instant,
    pub(super) declared: Instant,
    pub(super) probe: Option<FailedProbe>,
}

/// The last verdicts, each kept for the retention of departed members.
#[derive(Clone, Debug)]
pub(super) struct Verdicts(Deadlines<NodeId, KnownVerdict>);

impl Verdicts {
    pub(super) fn new(secret: HashKey) -> Self {
        Self(Deadlines::new(secret))
    }

    pub(super) fn get(&self, id: &NodeId) -> Option<&KnownVerdict> {
        self.0.get(id)
    }

    pub(super) fn remove(&mut self, id: &NodeId) {
        self.0.remove(id);
    }

    /// Remembers a verdict for `members.retention`. The oldest one gives way to it.
    pub(super) fn insert(&mut self, id: NodeId, verdict: KnownVerdict, config: &Config) {
        while self.0.pop(verdict.declared).is_some() {}
        if self.0.len() >= MAX_VERDICTS.min(config.queues.max_pending)
            && let Some(oldest) = self.0.next()
        {
            self.0.pop(oldest);
        }
        self.0.set(id, verdict.declared + config.members.retention, verdict);
    }
}

#[cfg(test)]
mod tests {
    use crate::FailedProbe;
    use crate::Verdict;
    use alloc::string::ToString;
    use alloc::vec;
    use alloc::vec::Vec;
    use core::time::Duration;

    use super::*;

    #[test]
    fn verdict_is_one_line_in_words() {
        let suspected = Instant::from_micros(2_000_000);
        let probe = FailedProbe {
            ended: suspected,
            pings: 5,
            relays: 1,
            nacks: 0,
            by_request: true,
            connection: None,
            rtt: None,
            zone_answered: Some(false),
        };
        let accusers = vec![NodeId::from_u128(7), NodeId::from_u128(8)];
        let declared = Some(suspected + Duration::from_millis(1_500));
        let mut verdict =
            Verdict { accusers, suspected, declared, probe: Some(probe), presumed: false };
        assert_eq!(
            verdict.to_string(),
            "marked as dead after 1.5 s as a suspect; suspected by 00000007, 00000008; \
             local probe failed: 5 pings, 1 relay, 0 nacks, stream tried; no response from its zone"
        );
        verdict.probe = Some(FailedProbe::misdirected(suspected));
        verdict.declared = None;
        verdict.accusers = Vec::new();
        assert_eq!(
            verdict.to_string(),
            "suspect, not yet marked as dead; another member responds at its address"
        );
        verdict.declared = Some(suspected);
        verdict.probe = None;
        assert_eq!(
            verdict.to_string(),
            "marked as dead with no prior suspicion seen; no local probe failed"
        );
    }
}
