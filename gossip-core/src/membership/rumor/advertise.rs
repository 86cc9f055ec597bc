//! The pull phase: after its pushes, a rumour is advertised once per round (`rumors.interval`).

use alloc::vec::Vec;

use super::message::write_advert_list;
use super::receivers::verify;
use super::topology::{GATEWAYS, Tier, Topology};
use super::{Rumors, Stage, push_age_limit};
use crate::member::Table;
use crate::member::zone::label::Zone;
use crate::membership::context::Context;
use crate::replica::{Set, View};
use crate::transport::draft::RumorDraft;
use crate::wire::Writer;
use crate::{Address, NodeId};

/// Number of rounds without a request after which a node stops advertising a rumour.
const UNREQUESTED_ROUNDS: u8 = 3;

/// Number of initial rounds with twice the fanout, because the pushes miss about one member in five.
const DOUBLED_ROUNDS: u8 = 2;

/// Maximum number of rounds in which a node advertises a rumour.
pub(super) const MAX_ROUNDS: u8 = 16;

impl Rumors {
    /// Advertises the old rumours to a few members, and drops those that have been advertised enough.
    pub(super) fn advertise<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let push_age_limit = self.age_limit(cx);
        self.retire(cx);
        self.hot.retain(|rumor| {
            let is_wanted = rumor.unrequested_rounds < UNREQUESTED_ROUNDS;
            rumor.is_pending() || (is_wanted && rumor.age < push_age_limit + MAX_ROUNDS)
        });
        if self.hot.is_empty() {
            self.round = 0;
            return;
        }
        self.next_round = Some(cx.now + cx.timing.rumor_interval());
        let old = || self.hot.iter().filter(|rumor| rumor.stage == Stage::Old);
        if let Some(min) = old().map(|rumor| rumor.unrequested_rounds).min() {
            let factor = if min < DOUBLED_ROUNDS { 2 } else { 1 };
            let count = factor * usize::from(cx.config.rumors.fanout);
            // After direct pushes with no sign of loss, few adverts suffice.
            let is_quiet = self.lossy_rounds == 0 && old().all(|rumor| rumor.is_direct);
            let is_writer = old().any(|rumor| rumor.is_root && rumor.from_zone.is_none());
            let is_gateway =
                Topology::new(cx.table, self.set).is_gateway(if is_quiet { 1 } else { GATEWAYS });
            if is_writer || is_gateway {
                self.advertise_remotely(cx, count);
            }
            if is_quiet && let Some(to) = self.successor(cx) {
                verify(cx, to);
                cx.send(to, RumorDraft::Adverts(self.set));
            } else {
                for to in self.sample_receivers(cx, Tier::Local, count, None) {
                    cx.send(to, RumorDraft::Adverts(self.set));
                }
            }
            self.round = self.round.wrapping_add(1);
            self.lossy_rounds = self.lossy_rounds.saturating_sub(1);
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.stage == Stage::Old) {
            rumor.age += 1;
            rumor.unrequested_rounds += 1;
        }
    }

    /// Returns the member to advertise to after direct pushes, rotating through this node's next few successors by id.
    /// Every member then gets an advert, whereas random targets would miss one in twenty.
    fn successor<A: Address>(&self, cx: &Context<'_, A>) -> Option<NodeId> {
        let peers = Topology::new(cx.table, self.set).small(Tier::Local)?;
        let ids = || peers.iter().map(|member| member.id);
        let steps = self.round % usize::from(UNREQUESTED_ROUNDS).min(peers.len()).max(1);
        let mut current = cx.table.local().member.id;
        for _ in 0..=steps {
            current = ids().filter(|id| *id > current).min().or_else(|| ids().min())?;
        }
        Some(current)
    }

    /// Advertises to `count` other zones. It alternates between their gateways and fallbacks, because a gateway may be
    /// full, or dead and not yet suspected.
    fn advertise_remotely<A: Address>(&mut self, cx: &mut Context<'_, A>, count: usize) {
        let topology = Topology::new(cx.table, self.set);
        for gateway in self.sample_receivers(cx, Tier::Remote, count, None) {
            if let Some(to) = topology.gateway(cx.table.zone(&gateway), self.round % GATEWAYS) {
                verify(cx, to.id);
                cx.send(to.id, RumorDraft::Adverts(self.set));
            }
        }
    }

    /// Returns the rumour age to send with a requested record, if it is hot. The receiver adds one hop, and so arrives
    /// at this node's age. The request also extends the advertising, because other members may lack the record too.
    pub(crate) fn age_for_reply(&mut self, peers: usize, slot: u32) -> Option<u8> {
        let rumor = self.hot.iter_mut().find(|rumor| rumor.slot == slot)?;
        rumor.unrequested_rounds = 0;
        self.lossy_rounds = MAX_ROUNDS;
        // A key at the age limit would be mistaken for a direct push.
        let youngest = push_age_limit(peers) + u8::from(self.set == Set::Keys);
        Some(rumor.age.saturating_sub(1).max(youngest))
    }

    /// Appends adverts to a ping or ack, unless they would make its receiver pull keys from another zone.
    pub(crate) fn piggyback<A: Address>(
        &self,
        table: &Table<A>,
        view: View<'_>,
        to: Option<NodeId>,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) {
        if Topology::new(table, self.set).remote_zone(to).is_none() {
            self.write_adverts(None, view, writer, scratch);
        }
    }

    /// Appends the adverts of the old rumours, for the local tier or for another `zone`.
    pub(super) fn write_adverts(
        &self,
        zone: Option<Zone>,
        view: View<'_>,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) {
        let old =
            self.hot.iter().filter(|rumor| rumor.stage == Stage::Old && !rumor.came_from(zone));
        // If a slot was reused, the advert for its new record is equally valid.
        scratch.clear();
        for advert in old.filter_map(|rumor| view.advert(rumor.slot)) {
            scratch.extend_from_slice(&advert.to_bytes());
        }
        write_advert_list(writer, self.set, scratch);
    }
}
