//! Detection of spurious timeouts, after which a node backs off.

use alloc::collections::VecDeque;

use crate::id::ShortId;
use crate::member::Change;
use crate::membership::context::Context;
use crate::membership::timing::backoff::Signal;
use crate::{Address, NodeId, Status};

/// Number of failed probes whose acks a node still recognises.
const MAX_FAILED: usize = 32;

/// The nonces and targets of the last failed probes, the latest first.
#[derive(Clone, Debug, Default)]
pub(super) struct FailedProbes(VecDeque<(u32, ShortId)>);

impl FailedProbes {
    pub(super) fn insert(&mut self, nonce: u32, target: ShortId) {
        self.0.truncate(MAX_FAILED - 1);
        self.0.push_front((nonce, target));
    }

    /// Handles an ack that belongs to no running probe, and may answer one with either of these nonces.
    pub(super) fn on_ack<A>(&mut self, cx: &mut Context<'_, A>, nonces: [u32; 2]) {
        let index = self.0.iter().position(|(nonce, _)| nonces.contains(nonce));
        if let Some((_, target)) = index.and_then(|index| self.0.remove(index)) {
            cx.stats.detector.probes_acked_late += 1;
            signal(cx, target, Signal::Strong);
        }
    }
}

/// Handles a change that may be a refutation. A restart is none, because the previous process did fail.
pub(crate) fn on_member_changed<A: Address>(cx: &mut Context<'_, A>, id: &NodeId, change: Change) {
    if change.after != Status::Up || change.visible.is_some_and(|changes| changes.restarted) {
        return;
    }
    match change.before {
        Some(Status::Dead) => signal(cx, cx.table.short(id), Signal::Strong),
        Some(Status::Suspect) => signal(cx, cx.table.short(id), Signal::Weak),
        _ => {}
    }
}

fn signal<A>(cx: &mut Context<'_, A>, about: ShortId, signal: Signal) {
    if cx.rules.backs_off {
        cx.timing.backoff.on_signal(cx.now, about, signal);
    }
}
