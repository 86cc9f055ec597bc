//! Handling of received joins and welcomes.

use super::message::JoinMessage;
use crate::Address;
use crate::membership::Membership;
use crate::transport::draft::{Draft, JoinDraft};
use crate::transport::source::{Reply, Source};

impl<A: Address> Membership<A> {
    pub(crate) fn on_join_message(
        &mut self,
        message: JoinMessage,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            // A welcome with its own id would tell the joiner that it is its own seed, and may found a cluster. With
            // both records known, one process yields, and the join succeeds under a new id.
            JoinMessage::Join(_) if reply.is_for_duplicate => reply.own_record = true,
            JoinMessage::Join(join) => {
                // The joiner's record came with the same datagram. The joiner may also be this
                // node itself, at another of its addresses.
                let admitted =
                    source.member.is_some() || source.sender == self.state.table.local().short;
                if let Some(joiner) = source.member {
                    self.startup.on_join(joiner, join.nonce);
                }
                reply.limit_bytes();
                let welcome = JoinDraft::Welcome { nonce: join.nonce, admitted };
                self.cx().respond(source, reply, Draft::Join(welcome));
            }
            JoinMessage::Welcome(welcome) => {
                self.seeds.on_welcome(&mut self.state.cx(), source.address, welcome);
            }
        }
    }
}
