//! Imports: keys from other zones enter a zone once, through its [gateway](crate::membership::gateway).
//!
//! A member that differs from a remote peer does not fetch from it, but polls the gateway with an [`Import`]. The
//! gateway contacts that peer, and reports whether it is still importing. The member then gets the keys within its
//! zone. It bypasses gateways that do not deliver.

use super::Direction;
use super::sweep::StallCause;
use crate::id::ShortIds;
use crate::keys::ReplicatedKeys;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::context::Context;
use crate::membership::gateway::{Gateway, Route};
use crate::replica::Set;
use crate::transport::draft::{KeysDraft, RumorDraft};
use crate::transport::source::{Reply, Source};
use crate::wire::keys::{Import, ImportStatus};
use crate::{Address, NodeId};

/// Returns whether this node may exchange keys with `source` directly, once. If not, polls the gateway when due.
pub(super) fn route_or_poll<A: Address>(
    cx: &mut Context<'_, A>,
    gateway: &mut Gateway,
    source: NodeId,
) -> bool {
    let route = gateway.route(cx, Group::Keys, source);
    match route {
        Route::Poll(to) => cx.send(to, KeysDraft::Import(Import { source, key: None })),
        Route::Direct if cx.table.is_remote(&source) => gateway.on_bypassed(),
        Route::Direct | Route::Wait => {}
    }
    route == Route::Direct
}

impl ReplicatedKeys {
    /// Returns whether this node may fetch keys from `source`. An import in progress continues.
    pub(super) fn may_import<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        source: NodeId,
    ) -> bool {
        self.transfer.is_importing(base.state.now)
            || route_or_poll(&mut base.cx(), &mut self.sync.gateway, source)
    }

    /// Handles a poll as the gateway. An overflowing node does not reply, so that the member tries the next gateway.
    pub(crate) fn on_import<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        import: Import,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let cx = &mut base.cx();
        if source.member.is_none() || self.is_refusing() {
            return;
        }
        let is_importing = match import.key {
            Some(key) => self.downloads.keys().any(|wanted| wanted == key),
            None => {
                self.sync.state.is_catching_up()
                    || self.transfer.is_importing(cx.now)
                    || self.downloads.has_remote_backlog()
            }
        };
        let status = ImportStatus { is_importing, key: import.key };
        cx.respond(source, reply, KeysDraft::ImportStatus(status).into());
        if !source.is_verified {
            return;
        }
        if !is_importing && let Some(key) = import.key {
            let offer = RumorDraft::Records(Set::Keys, ShortIds::inline([key]));
            cx.respond(source, reply, offer.into());
        }
        // Rate-limited, because all members of the zone may poll at once.
        if self.sync.next_import_at <= cx.now && !(is_importing && import.key.is_some()) {
            self.sync.next_import_at = cx.now + cx.timing.repair_interval();
            match import.key {
                Some(key) => cx.send(import.source, RumorDraft::want(Set::Keys, key)),
                None => cx.compare_digests(import.source),
            }
        }
    }

    /// Handles the reply to a poll of a gateway or a swept peer, and resumes a round that was waiting for the gateway.
    pub(crate) fn on_import_status<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        status: ImportStatus,
        source: &Source<'_, A>,
    ) {
        let Some(from) = source.member.filter(|id| base.state.table.is_live_at(id, source.address))
        else {
            return;
        };
        let cause = if status.is_importing { StallCause::Downloading } else { StallCause::Idle };
        for direction in Direction::BOTH {
            if let Some(sweep) = self.sync.sweep_with(direction, Some(from)) {
                sweep.stall_cause = sweep.stall_cause.max(cause);
            }
        }
        if status.key.is_some() {
            self.downloads.gateway.on_status(from, status.is_importing);
        } else if self.sync.gateway.on_status(from, status.is_importing)
            && let Some(round) = self.sync.round.as_mut().filter(|round| round.awaits_gateway)
        {
            if status.is_importing {
                round.predates_import = true;
            } else if round.predates_import {
                // Start a new round when the gateway can be polled again.
                self.sync.round = None;
                self.sync.due = Some(base.state.now + base.state.timing.probe_timeout());
            } else {
                self.advance_round(base);
            }
        }
    }
}
