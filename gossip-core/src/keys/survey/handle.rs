//! The part of a node in a survey, and the check of zones against measured RTTs.

use crate::keys::ReplicatedKeys;
use crate::keys::store::Holder;
use crate::keys::store::reserved::ROUND_TRIPS;
use crate::member::zone::label::Zone;
use crate::member::zone::round_trips::{between, surveyor};
use crate::membership::Membership;
use crate::{Address, DetectorEvent, Event, NodeId, Scope};

impl ReplicatedKeys {
    /// Goes on with the survey if this node is the surveyor of its region, and else removes what it has told. It
    /// pauses while there are members of minor version 0, which would show the key to their applications.
    pub(crate) fn survey_zones<A: Address>(&mut self, base: &mut Membership<A>) {
        if !base.state.table.zones.is_used() {
            return;
        }
        let (own, zone) = (base.local_id(), base.state.table.own_zone());
        let surveyor = surveyor(&base.state.table, zone.region()).map(|slot| slot.member.id);
        let is_on = zone != Zone::NONE && base.state.table.zones.is_complete();
        let (now, cx) = (base.state.now, &mut base.cx());
        let written = if is_on && surveyor == Some(own) {
            let told = self.store.hidden(Holder::Owner(own), ROUND_TRIPS).unwrap_or_default();
            let Some(value) = self.survey.go_on(cx, told) else { return };
            if self.max_value(base, ROUND_TRIPS.len()).is_none_or(|limit| value.len() > limit) {
                return;
            }
            self.store.set(now, Scope::Own, ROUND_TRIPS, &value, None)
        } else {
            self.survey.resign();
            self.store.unset(now, Scope::Own, ROUND_TRIPS)
        };
        if let Ok(Some(change)) = written {
            self.on_key_change(base, change, Some(0), None);
        }
    }

    /// Compares the round trip to a member that has just answered a probe with that of the zones.
    pub(crate) fn check_zone<A: Address>(&mut self, base: &mut Membership<A>, id: NodeId) {
        if base.state.table.zones.is_used()
            && let Some(measured) = base.detector().rtt(&id)
            && let Some(expected) = between(
                &base.state.table,
                [base.state.table.own_zone(), base.state.table.zone(&id)],
            )
            && self.survey.agreement.is_broken_by(measured, expected)
        {
            base.emit(Event::Detector(DetectorEvent::ZoneDiffers { id, measured, expected }));
        }
    }
}
