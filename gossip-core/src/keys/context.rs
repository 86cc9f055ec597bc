//! The context of the state machines that read the store.

use core::ops::{Deref, DerefMut};

use super::store::Store;
use crate::Address;
use crate::membership::Membership;
use crate::membership::context::Context;

/// A [`Context`] with read access to the store.
pub(crate) struct StoreContext<'a, A> {
    pub(crate) base: Context<'a, A>,
    pub(crate) store: &'a Store,
}

impl Store {
    pub(super) fn cx<'a, A: Address>(&'a self, base: &'a mut Membership<A>) -> StoreContext<'a, A> {
        StoreContext { base: base.cx(), store: self }
    }
}

impl<'a, A> Deref for StoreContext<'a, A> {
    type Target = Context<'a, A>;

    fn deref(&self) -> &Context<'a, A> {
        &self.base
    }
}

impl<A> DerefMut for StoreContext<'_, A> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.base
    }
}
