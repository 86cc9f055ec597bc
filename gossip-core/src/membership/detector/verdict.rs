//! The evidence behind recent verdicts, which the application can query.

use super::FailureDetector;
use crate::member::Table;
use crate::membership::context::Context;
use crate::{Address, Config, FailedProbe, Incarnation, Instant, NodeId, Verdict};

/// Maximum number of verdicts whose evidence a node keeps.
const MAX_VERDICTS: usize = 256;

/// This node's evidence for a verdict. The accusers are in the member's record.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownVerdict {
    /// The incarnation that was marked as dead. A presumed death has none.
    pub(super) incarnation: Option<Incarnation>,
    pub(super) suspected: Instant,
    pub(super) declared: Instant,
    pub(super) probe: Option<FailedProbe>,
}

impl FailureDetector {
    /// Returns why a member is suspected or dead.
    pub(crate) fn why<A: Address>(&self, table: &Table<A>, id: &NodeId) -> Option<Verdict> {
        let slot = table
            .get(id)
            .filter(|slot| slot.member.accusation().is_some() || slot.is_presumed())?;
        let (suspected, declared, probe) = match (self.verdicts.get(id), self.suspicions.get(id)) {
            (Some(verdict), _) => (verdict.suspected, Some(verdict.declared), verdict.probe),
            (_, Some(suspicion)) => (suspicion.heard_at, None, suspicion.evidence),
            (None, None) => return None,
        };
        let accusers = slot.member.accusation().map_or(&[][..], |it| it.accusers.as_slice());
        let known = accusers.iter().filter_map(|&short| table.by_short(short));
        let accusers = known.map(|slot| slot.member.id).collect();
        Some(Verdict { accusers, suspected, declared, probe, presumed: slot.is_presumed() })
    }

    /// Ends the suspicion of a member that was declared dead, and remembers the evidence.
    pub(super) fn record_verdict<A: Address>(&mut self, cx: &Context<'_, A>, id: NodeId) {
        let suspicion = self.suspicions.remove(&id);
        let incarnation = cx.table.get(&id).map(|slot| slot.member.incarnation());
        let is_same = |known: &KnownVerdict| known.incarnation.or(incarnation) == incarnation;
        if suspicion.is_none() && self.verdicts.get(&id).is_some_and(is_same) {
            // A further accuser does not erase the evidence.
            return;
        }
        let verdict = KnownVerdict {
            incarnation,
            suspected: suspicion.as_ref().map_or(cx.now, |suspicion| suspicion.heard_at),
            declared: cx.now,
            probe: suspicion.and_then(|suspicion| suspicion.evidence),
        };
        self.insert_verdict(id, verdict, cx.config);
    }

    /// Stores a verdict for `members.retention`. Drops expired verdicts, and evicts the oldest if the map is full.
    pub(super) fn insert_verdict(&mut self, id: NodeId, verdict: KnownVerdict, config: &Config) {
        while self.verdicts.pop(verdict.declared).is_some() {}
        if self.verdicts.len() >= MAX_VERDICTS.min(config.queues.max_pending)
            && let Some(oldest) = self.verdicts.next()
        {
            self.verdicts.pop(oldest);
        }
        self.verdicts.set(id, verdict.declared + config.members.retention, verdict);
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;
    use alloc::vec;
    use alloc::vec::Vec;
    use core::time::Duration;

    use super::*;

    #[test]
    fn verdict_is_displayed_on_one_line() {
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
