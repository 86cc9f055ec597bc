//! Runs the survey, publishes its result, and checks zone tags against measured RTTs.

use crate::keys::ReplicatedKeys;
use crate::keys::command::max_own_len;
use crate::keys::store::WriterId;
use crate::keys::store::reserved::ZONE_RTTS;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts::{between, surveyor};
use crate::membership::Membership;
use crate::{Address, DetectorEvent, Event, NodeId, Scope};

impl ReplicatedKeys {
    /// Advances the survey if this node is its region's surveyor, and otherwise deletes its published RTTs.
    pub(crate) fn survey_zones<A: Address>(&mut self, base: &mut Membership<A>) {
        if !base.state.table.zones.is_used() {
            return;
        }
        if base.state.timing.is_congested() {
            // The survey would measure queueing delay, and later have to publish a correction.
            return self.survey.stop();
        }
        let own = base.local_id();
        let zone = base.state.table.own_zone();
        let surveyor = surveyor(&base.state.table, zone.region()).map(|slot| slot.member.id);
        let is_enabled = zone != Zone::NONE && base.state.table.zones.is_complete();
        let now = base.state.now;
        let written = if is_enabled && surveyor == Some(own) {
            let published = self.store.value_of(WriterId::Owner(own), ZONE_RTTS);
            let Some(value) = self.survey.advance(&mut base.cx(), published.unwrap_or_default())
            else {
                return;
            };
            if max_own_len(base, ZONE_RTTS.len()) < Some(value.len()) {
                return;
            }
            self.store.set(now, Scope::Own, ZONE_RTTS, &value, None)
        } else {
            self.survey.stop();
            self.store.unset(now, Scope::Own, ZONE_RTTS)
        };
        if let Ok(Some(change)) = written {
            self.on_local_change(base, change);
        }
    }

    /// Compares the RTT of a member that has just answered a probe with the RTT that its zone predicts.
    pub(crate) fn check_zone<A: Address>(&mut self, base: &mut Membership<A>, id: NodeId) {
        let table = &base.state.table;
        if table.zones.is_used()
            && let Some(measured) = base.detector().rtt(&id)
            && let Some(expected) = between(table, [table.own_zone(), table.zone(&id)])
            && self.survey.agreement.record_sample(measured, expected)
        {
            base.emit(Event::Detector(DetectorEvent::ZoneDiffers { id, measured, expected }));
        }
    }
}
