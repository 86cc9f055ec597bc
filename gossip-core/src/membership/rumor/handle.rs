//! Names of members and keys that arrive.

use crate::Address;
use crate::node::Node;
use crate::replica::{Advert, Set};
use crate::transport::draft::{Draft, RumorDraft, padded_want};
use crate::transport::source::{Reply, Source};
use crate::wire::Items;

impl<A: Address> Node<A> {
    /// Requests the advertised records that this node lacks: at once, or later if another member
    /// does not answer. Sets aside the bytes that the later request may take.
    pub(crate) fn on_adverts(
        &mut self,
        set: Set,
        items: Items<'_, { Advert::SIZE }>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let reserve = padded_want(1, self.state.table.proofs.is_some());
        let from = source.member.filter(|_| reply.bytes.is_none_or(|left| left >= reserve));
        let adverts = items.iter().map(Advert::from_bytes);
        let items = self.rumors[set].on_advert(&mut self.state.cx(), from, adverts);
        if items.is_empty() {
            reply.take_bytes(Some(reserve));
        } else {
            self.respond(
                source,
                reply,
                Draft::Rumor(RumorDraft::Want { set, items, padded: true }),
            );
        }
    }
}
