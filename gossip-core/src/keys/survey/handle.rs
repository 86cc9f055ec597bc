//! The part of a node in a survey, and the check of zones against measured RTTs.

use crate::keys::ReplicatedKeys;
use crate::keys::store::WriterId;
use crate::keys::store::reserved::ZONE_RTTS;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts::{between, surveyor};
use crate::membership::Membership;
use crate::{Address, DetectorEvent, Event, NodeId, Scope};

impl ReplicatedKeys {
    /// Advances the survey if this node is the surveyor of its region, and else removes what it has published. It
    /// pauses while there are members of minor version 0, which would show the key to their applications.
    pub(crate) fn survey_zones<A: Address>(&mut self, base: &mut Membership<A>) {
        if !base.state.table.zones.is_used() {
            return;
        }
        if base.state.timing.is_congested() && !base.has_all_members() {
            // It would measure the queue, and have to publish a correction.
            return self.survey.stop();
        }
        let (own, zone) = (base.local_id(), base.state.table.own_zone());
        let surveyor = surveyor(&base.state.table, zone.region()).map(|slot| slot.member.id);
        let is_on = zone != Zone::NONE && base.state.table.zones.is_complete();
        let (now, cx) = (base.state.now, &mut base.cx());
        let mut rumor_age = None;
        let written = if is_on && surveyor == Some(own) {
            let published = self.store.value_of(WriterId::Owner(own), ZONE_RTTS);
            // Later changes are left to anti-entropy. They often follow congestion, which a rumour could restart.
            rumor_age = published.is_none().then_some(0);
            let Some(value) = self.survey.advance(cx, published.unwrap_or_default()) else {
                return;
            };
            if self.max_value(base, ZONE_RTTS.len()).is_none_or(|limit| value.len() > limit) {
                return;
            }
            self.store.set(now, Scope::Own, ZONE_RTTS, &value, None)
        } else {
            self.survey.stop();
            self.store.unset(now, Scope::Own, ZONE_RTTS)
        };
        if let Ok(Some(change)) = written {
            self.on_key_change(base, change, rumor_age, None);
        }
    }

    /// Compares the RTT to a member that has just answered a probe with that of the zones.
    pub(crate) fn check_zone<A: Address>(&mut self, base: &mut Membership<A>, id: NodeId) {
        if base.state.table.zones.is_used()
            && let Some(measured) = base.detector().rtt(&id)
            && let Some(expected) = between(
                &base.state.table,
                [base.state.table.own_zone(), base.state.table.zone(&id)],
            )
            && self.survey.agreement.record_sample(measured, expected)
        {
            base.emit(Event::Detector(DetectorEvent::ZoneDiffers { id, measured, expected }));
        }
    }
}
