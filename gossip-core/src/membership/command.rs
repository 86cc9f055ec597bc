//! The application's membership commands. [`Node`](crate::Node) documents them.

use alloc::vec::Vec;

use super::Membership;
use super::protocol::{Notice, Protocols};
use crate::id::encoded_len;
use crate::member::limits::{max_address, max_meta};
use crate::member::{Accusation, Level};
use crate::transport::draft::Draft;
use crate::{Address, CommandError, JoinId, NodeId, Tags};

impl<A: Address> Membership<A> {
    pub(crate) fn join(&mut self, seeds: Vec<A>) -> JoinId {
        let id = self.seeds.join(&mut self.state.cx(), seeds);
        if self.state.is_stopped {
            self.seeds.stop(&mut self.state.cx());
        }
        id
    }

    pub(crate) fn set_seeds(&mut self, seeds: Vec<A>) {
        self.seeds.set(&mut self.state.cx(), seeds);
    }

    pub(crate) fn leave(&mut self, protocols: &mut Protocols<'_, A>) {
        if self.state.is_stopped {
            return;
        }
        for seed in Vec::from_iter(self.seeds.unanswered().cloned()) {
            // The seed may have admitted this node. The record is encoded later, so it will show the leave.
            let own = Draft::record(self.state.table.local().short);
            self.cx().enqueue(seed, None, own);
        }
        protocols.notify(self, Notice::Leave);
        let is_draining = self.has_undelivered_data(protocols);
        self.claim.leave(&mut self.state, is_draining);
    }

    /// Returns whether any application or protocol data is still undelivered. A graceful leave waits for it.
    pub(super) fn has_undelivered_data(&self, protocols: &Protocols<'_, A>) -> bool {
        self.has_backlog || protocols.have_undelivered_data(self.state.now)
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.claim.is_draining().is_some()
    }

    /// Starts a new generation, which invalidates all state that peers hold for the current one. Returns `false` if
    /// that is not possible yet.
    pub(crate) fn begin_generation(&mut self) -> bool {
        let condition = self.condition();
        self.claim.begin_generation(&mut self.state, condition)
    }

    /// Returns this node's metadata, including a pending change.
    pub(crate) fn meta(&self) -> &[u8] {
        self.claim.meta(&self.state)
    }

    pub(crate) fn set_meta(&mut self, meta: &[u8]) -> Result<(), CommandError> {
        let table = &self.state.table;
        let address = table.local().member.address();
        let limit = max_meta(&self.state.config, address, table.proofs.is_some());
        if meta.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        self.ensure_running()?;
        let condition = self.condition();
        self.claim.set_meta(&mut self.state, meta, condition);
        Ok(())
    }

    pub(crate) fn change_tags(
        &mut self,
        change: impl FnOnce(&mut Tags),
    ) -> Result<(), CommandError> {
        let mut tags = Tags::from_meta(self.meta()).ok_or(CommandError::NotTags)?;
        change(&mut tags);
        self.set_meta(&tags.to_meta())
    }

    pub(crate) fn set_address(&mut self, address: A) -> Result<(), CommandError> {
        // The next claim may still carry the previous metadata.
        let meta_len = self.meta().len().max(self.state.table.local_claim().meta.len());
        let limit = max_address(&self.state.config, meta_len);
        if encoded_len(&address) > limit {
            return Err(CommandError::TooLarge { limit });
        }
        if !address.is_assignable() {
            return Err(CommandError::NotAssignable);
        }
        self.ensure_running()?;
        self.claim.set_address(&mut self.state, address);
        Ok(())
    }

    pub(crate) fn forget(
        &mut self,
        protocols: &mut Protocols<'_, A>,
        id: NodeId,
    ) -> Result<(), CommandError> {
        let slot = self.state.table.get(&id).filter(|slot| !slot.is_hidden());
        // A member that only this node has forgotten can be forgotten everywhere, once its record has departed.
        let slot = slot.filter(|slot| slot.is_shown() || !slot.is_presumed());
        let slot = slot.ok_or(CommandError::UnknownMember)?;
        let is_lost = !slot.member.status().is_live() || self.detector.is_isolated();
        if !is_lost || id == self.local_id() {
            return Err(CommandError::Live);
        }
        if slot.status().is_live() {
            self.forget_locally(protocols, id);
        } else {
            let accusation = Accusation::anonymous(slot.member.incarnation(), Level::Forgotten);
            self.accuse(protocols, id, &accusation);
        }
        Ok(())
    }

    pub(crate) fn ensure_running(&self) -> Result<(), CommandError> {
        if self.state.is_stopped || self.state.table.has_left() {
            Err(CommandError::Stopped)
        } else {
            Ok(())
        }
    }
}
