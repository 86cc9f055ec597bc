//! The pull phase: after its pushes, a rumour is advertised once per round (`rumors.interval`).

use super::Rumors;
use super::message::write_advert_list;
use super::topology::{GATEWAYS, Tier, Topology};
use crate::membership::context::Context;
use crate::replica::{Advert, View};
use crate::transport::draft::RumorDraft;
use crate::wire::Writer;
use crate::{Address, NodeId};

/// Maximum number of rounds in which a rumour is advertised. Anti-entropy finds the last members more cheaply.
const MAX_ROUNDS: u8 = 7;

/// Number of hot rumours beyond which a round has at most `rumors.fanout` adverts. Some rumour is then always being
/// requested, as in a mass join, and the rounds go on for longer anyway.
const FEW_RUMORS: usize = 4;

/// Returns to how many members a node advertises a rumour in the first round.
pub(super) fn first_fanout<A>(cx: &Context<'_, A>, is_lossy: bool) -> u8 {
    let fanout = cx.config.rumors.fanout;
    if is_lossy { 4 * fanout } else { fanout.div_ceil(2) }
}

impl Rumors {
    /// Advertises the old rumours to a few members, and drops those that have been advertised enough.
    pub(super) fn advertise<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let max_age = self.age_limit(cx) + MAX_ROUNDS;
        self.retire(cx);
        self.hot.retain(|rumor| rumor.is_pending() || (rumor.fanout > 0 && rumor.age < max_age));
        if self.hot.is_empty() {
            self.round = 0;
            return;
        }
        self.next_round = Some(cx.now + cx.timing.rumor_interval());
        let old = || self.hot.iter().filter(|rumor| rumor.is_advertised(cx.now));
        if let Some(count) = old().map(|rumor| rumor.fanout).max() {
            let is_writer = old().any(|rumor| rumor.is_root && rumor.from_zone.is_none());
            // The fallback joins in only after a loss.
            let ranks = if count > first_fanout(cx, false) { GATEWAYS } else { 1 };
            if is_writer || Topology::new(cx.table, self.set).is_gateway(ranks) {
                self.advertise_remotely(cx);
            }
            let max = if self.hot.len() > FEW_RUMORS { cx.config.rumors.fanout } else { u8::MAX };
            for to in self.sample_receivers(cx, Tier::Local, count.min(max).into()) {
                cx.send(to, RumorDraft::Adverts(self.set));
            }
            self.round = self.round.wrapping_add(1);
        }
        for rumor in self.hot.iter_mut().filter(|rumor| rumor.is_advertised(cx.now)) {
            rumor.age += 1;
            rumor.fanout /= 2;
        }
    }

    /// Advertises to a few other zones. It alternates between their gateways and fallbacks, because a gateway may be
    /// full, or dead and not yet suspected.
    fn advertise_remotely<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let topology = Topology::new(cx.table, self.set);
        // Pushes between many zones are random, and miss about one in five.
        let count = 2 * usize::from(cx.config.rumors.fanout);
        for gateway in self.sample_receivers(cx, Tier::Remote, count) {
            if let Some(to) = topology.gateway(cx.table.zone(&gateway), self.round % GATEWAYS) {
                if !cx.table.is_verified(&to.id) {
                    // It would otherwise get only two datagrams, and no large record in reply to a want.
                    cx.ping_once(to.id, None);
                }
                cx.send(to.id, RumorDraft::Adverts(self.set));
            }
        }
    }

    /// Returns the rumour age to send with a requested record, if it is hot. The receiver adds one hop, and so arrives
    /// at this node's age. The request also widens the advertising, because other members may lack the record too.
    pub(crate) fn age_for_reply<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        slot: u32,
    ) -> Option<u8> {
        let youngest = self.requested_age(cx) - 1;
        let rumor = self.hot.iter_mut().find(|rumor| rumor.slot == slot)?;
        rumor.fanout = first_fanout(cx, true);
        Some(rumor.age.saturating_sub(1).max(youngest))
    }

    /// Appends adverts to a ping or ack, unless they would make its receiver pull keys from another zone.
    pub(crate) fn piggyback<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: Option<NodeId>,
        writer: &mut Writer<'_>,
    ) {
        if Topology::new(cx.table, self.set).remote_zone(to).is_none() {
            self.write_adverts(cx, view, to, writer);
        }
    }

    /// Appends the adverts of the old rumours, except those that came from the receiver's zone.
    pub(super) fn write_adverts<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        to: Option<NodeId>,
        writer: &mut Writer<'_>,
    ) {
        let zone = Topology::new(cx.table, self.set).remote_zone(to);
        let old =
            self.hot.iter().filter(|rumor| rumor.is_advertised(cx.now) && !rumor.came_from(zone));
        let scratch = &mut cx.transport.scratch;
        scratch.clear();
        // If a slot was reused, the advert for its new record is equally valid.
        scratch.extend(old.filter_map(|rumor| view.advert(rumor.slot)).flat_map(Advert::to_bytes));
        write_advert_list(writer, self.set, scratch);
    }
}
