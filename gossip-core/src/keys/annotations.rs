//! Member annotations (keyrings and zone RTTs), which are replicated as reserved node-owned keys.

use super::ReplicatedKeys;
use super::store::WriterId;
use super::store::reserved::{KEYRING, ZONE_RTTS};
use crate::member::Annotation;
use crate::membership::Membership;
use crate::membership::effect::Effect;
use crate::{Address, Scope};

fn key_of(annotation: Annotation) -> &'static [u8] {
    match annotation {
        Annotation::Keyring => KEYRING,
        Annotation::ZoneRtts => ZONE_RTTS,
    }
}

impl ReplicatedKeys {
    /// Publishes an annotation of this node. If the store is full, the annotating protocol notices and retries.
    pub(crate) fn annotate<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        annotation: Annotation,
        value: &[u8],
    ) {
        match self.store.set(base.state.now, Scope::Own, key_of(annotation), value, None) {
            Ok(Some(change)) => self.on_local_change(base, change),
            Ok(None) => {}
            Err(_) => {
                base.state.stats.seal.unannounced += u64::from(annotation == Annotation::Keyring);
            }
        }
    }

    /// Copies the annotations that may have changed into the member table.
    pub(crate) fn update_annotations<A: Address>(&mut self, base: &mut Membership<A>) {
        while let Some(id) = self.store.reserved_changes.pop() {
            for annotation in [Annotation::Keyring, Annotation::ZoneRtts] {
                let value = self.store.value_of(WriterId::Owner(id), key_of(annotation));
                if base.state.table.annotate(&id, annotation, value) && value.is_some() {
                    base.cx().push(Effect::Annotated { id, annotation });
                }
            }
        }
    }
}
