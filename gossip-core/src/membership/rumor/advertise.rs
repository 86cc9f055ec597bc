//! Adverts of old rumours.

use alloc::vec::Vec;

use super::message::write_advert_list;
use super::{Rumors, Stage, push_age_limit};
use crate::Address;
use crate::member::Group;
use crate::membership::context::Context;
use crate::replica::View;
use crate::transport::draft::RumorDraft;
use crate::wire::Writer;

/// Number of rounds without a request after which a node stops advertising a rumour.
const UNREQUESTED_ROUNDS: u8 = 3;

/// Number of these rounds in which a node advertises to twice as many members. One member in five
/// has not learned of the rumour then.
const DOUBLED_ROUNDS: u8 = 2;

/// Maximum number of rounds in which a node advertises a rumour.
const MAX_ROUNDS: u8 = 16;

impl Rumors {
    /// Advertises the old rumours to a few members, and drops those that have been advertised enough.
    pub(super) fn advertise<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let push_age_limit = push_age_limit(cx.table.peer_count(Group::of(self.set)));
        self.retire(cx, push_age_limit);
        self.hot.retain(|rumor| {
            let is_wanted = rumor.unrequested_rounds < UNREQUESTED_ROUNDS;
            rumor.stage == Stage::Fresh || is_wanted && rumor.age < push_age_limit + MAX_ROUNDS
        });
        if self.hot.is_empty() {
            return;
        }
        self.next_round = Some(cx.now + cx.timing.rumor_interval());
        let old = || self.hot.iter().filter(|rumor| rumor.stage == Stage::Old);
        if let Some(min) = old().map(|rumor| rumor.unrequested_rounds).min() {
            let times = if min < DOUBLED_ROUNDS { 2 } else { 1 };
            let count = times * usize::from(cx.config.rumors.fanout);
            for to in self.sample_receivers(cx, count, None) {
                cx.send(to, RumorDraft::Adverts(self.set));
            }
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Old) {
            rumor.age += 1;
            rumor.unrequested_rounds += 1;
        }
    }

    /// Returns the age to send with a requested record if it is hot. The receiver counts one hop
    /// more and so arrives at the age of this node. Other members may lack the record too, so the
    /// request also restarts its rounds.
    pub(crate) fn age_for_reply(&mut self, peers: usize, slot: u32) -> Option<u8> {
        let rumor = self.hot.iter_mut().find(|rumor| rumor.slot == slot)?;
        rumor.unrequested_rounds = 0;
        Some(rumor.age.saturating_sub(1).max(push_age_limit(peers)))
    }

    /// Appends the adverts of the old rumours.
    pub(crate) fn write_adverts(
        &self,
        view: View<'_>,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) {
        let old = self.hot.iter().filter(|rumor| rumor.stage == Stage::Old);
        // If a slot was reused, its present record is advertised just as truly.
        scratch.clear();
        for advert in old.filter_map(|rumor| view.advert(rumor.slot)) {
            scratch.extend_from_slice(&advert.to_bytes());
        }
        write_advert_list(writer, self.set, scratch);
    }
}
