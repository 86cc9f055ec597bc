//! The protocols that are attached to a node.

use alloc::boxed::Box;
use core::mem::ManuallyDrop;

use crate::Address;
use crate::keys::ReplicatedKeys;
use crate::membership::protocol::{Protocol, Protocols};
use crate::outgoing::Outgoing;
use crate::seal::Seal;
use crate::seal::envelope::{Envelopes, Plain};
use crate::topics::Topics;

/// An optional protocol.
///
/// The node calls a protocol as a `dyn Protocol`, and only [`new`](Self::new) creates that conversion, so the
/// protocol's code is linked only if `new` is called. A `Box<dyn Protocol>` would achieve the same, but it would link
/// `Clone` and `Debug` into every firmware, and commands could not access the concrete type.
#[derive(Clone, Debug)]
pub(super) struct Attached<P, A>(Option<Parts<P, A>>);

#[derive(Clone, Debug)]
struct Parts<P, A> {
    protocol: Owned<P>,
    as_dyn: for<'p> fn(&'p P) -> &'p dyn Protocol<A>,
    as_dyn_mut: for<'p> fn(&'p mut P) -> &'p mut dyn Protocol<A>,
}

/// A box that is dropped through a function pointer, so that its destructor is linked only if one is created.
#[derive(Clone, Debug)]
struct Owned<P> {
    /// `None` only while it is dropped.
    value: ManuallyDrop<Option<Box<P>>>,
    drop: fn(Option<Box<P>>),
}

impl<P> Drop for Owned<P> {
    fn drop(&mut self) {
        (self.drop)(self.value.take());
    }
}

type AsEnvelopes<A> = for<'p> fn(&'p mut Seal) -> &'p mut dyn Envelopes<A>;

impl<P, A> Attached<P, A> {
    pub(super) fn new(protocol: P) -> Self
    where
        P: Protocol<A>,
    {
        let protocol = Owned { value: ManuallyDrop::new(Some(Box::new(protocol))), drop };
        Self(Some(Parts { protocol, as_dyn: |it| it, as_dyn_mut: |it| it }))
    }

    pub(super) fn get(&self) -> Option<&P> {
        self.0.as_ref()?.protocol.value.as_deref()
    }

    pub(super) fn get_mut(&mut self) -> Option<&mut P> {
        self.0.as_mut()?.protocol.value.as_deref_mut()
    }

    fn as_dyn(&self) -> Option<&dyn Protocol<A>> {
        self.get().map(self.0.as_ref()?.as_dyn)
    }

    fn as_dyn_mut(&mut self) -> Option<&mut dyn Protocol<A>> {
        let convert = self.0.as_ref()?.as_dyn_mut;
        self.get_mut().map(convert)
    }
}

/// Identifies an optional protocol.
#[derive(Clone, Copy, Debug)]
pub(super) enum ProtocolId {
    Keys,
    Topics,
    Seal,
    Outgoing,
}

/// The optional protocols of a node.
#[derive(Clone, Debug)]
pub(super) struct Attachments<A> {
    pub(super) keys: Attached<ReplicatedKeys, A>,
    pub(super) topics: Attached<Topics, A>,
    pub(super) seal: Attached<Seal, A>,
    pub(super) outgoing: Attached<Outgoing, A>,
    as_envelopes: Option<AsEnvelopes<A>>,
    plain: Plain,
}

impl<A: Address> Attachments<A> {
    pub(super) const NONE: Self = Self {
        keys: Attached(None),
        topics: Attached(None),
        seal: Attached(None),
        outgoing: Attached(None),
        as_envelopes: None,
        plain: Plain,
    };

    pub(super) fn attach_seal(&mut self, seal: Seal) {
        self.seal = Attached::new(seal);
        self.as_envelopes = Some(|seal| seal);
    }

    pub(super) fn get(&self, id: ProtocolId) -> Option<&dyn Protocol<A>> {
        match id {
            ProtocolId::Keys => self.keys.as_dyn(),
            ProtocolId::Topics => self.topics.as_dyn(),
            ProtocolId::Seal => self.seal.as_dyn(),
            ProtocolId::Outgoing => self.outgoing.as_dyn(),
        }
    }

    pub(super) fn get_mut(&mut self, id: ProtocolId) -> Option<&mut dyn Protocol<A>> {
        match id {
            ProtocolId::Keys => self.keys.as_dyn_mut(),
            ProtocolId::Topics => self.topics.as_dyn_mut(),
            ProtocolId::Seal => self.seal.as_dyn_mut(),
            ProtocolId::Outgoing => self.outgoing.as_dyn_mut(),
        }
    }

    /// Returns the protocols to pass to the membership layer, in the order in which their parts appear in a ping.
    /// Encryption is omitted if it has no key.
    pub(super) fn all(&mut self) -> Protocols<'_, A> {
        let has_key = self.seal.get().is_some_and(|seal| !seal.is_off());
        let seal = if has_key { self.seal.as_dyn_mut() } else { None };
        Protocols([
            self.keys.as_dyn_mut(),
            seal,
            self.topics.as_dyn_mut(),
            self.outgoing.as_dyn_mut(),
        ])
    }

    /// Returns the layer that decodes and encodes the envelopes of datagrams and frames.
    pub(super) fn envelopes(&mut self) -> &mut dyn Envelopes<A> {
        match (self.seal.get_mut().filter(|seal| !seal.is_off()), self.as_envelopes) {
            (Some(seal), Some(as_envelopes)) => as_envelopes(seal),
            _ => &mut self.plain,
        }
    }
}
