//! Log lines, the same for all adapters; the crate's documentation lists their levels.

use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossip_core::{Epoch, KeyEvent, KeyLimit, NodeId, Reject, Topic};
use tracing::field::display;
use tracing::{debug, error, info, trace, warn};

use crate::error::{KeysFileError, NotReadyCause, SnapshotError};
use crate::queues::lease_status::LeaseLoss;
use crate::types::LocalEvent;
use crate::warnings::dropped::DropReason;
use crate::{Closed, DetectorEvent, Event, Member, MemberEvent, Node, Report, Update, Warning};

/// A log entry recorded while the node was locked. It is written after unlocking, because a log subscriber may block or
/// read the node.
pub(crate) enum Entry {
    /// An update, with the member's name if the event carries only an id.
    Update(Arc<Update>, Option<String>),
    /// This node advertises another address than before.
    Address {
        before: SocketAddr,
        advertised: SocketAddr,
    },
    /// Peers have marked this node as suspect or dead.
    Accused {
        advertised: SocketAddr,
        dead: bool,
        is_new: bool,
    },
    /// Messages of a topic are missing.
    Missing {
        topic: Topic,
        origin: NodeId,
        first: u64,
        last: u64,
    },
    /// Application data was dropped.
    Dropped(DropReason),
    /// A seed that does not resolve, and the reason.
    Unresolved(String, String),
    /// A limit has begun to refuse writes of the application.
    KeyLimit(KeyLimit),
    /// A file was written after a failure.
    FileWritten(PathBuf),
    /// The wall clock has stepped, or the machine has slept.
    ClockStep,
    /// A caller has lost its lease.
    LeaseLost {
        name: String,
        loss: LeaseLoss,
    },
    /// A wait for readiness has timed out before this voter votes.
    ReadyWithoutVote,
    NotReady(NotReadyCause),
    ReadyLate,
    IsolationCause(NotReadyCause),
    /// The node is ready, through a ready member.
    Joined,
    /// The node is ready without one.
    Founded {
        is_discovering: bool,
    },
}

impl Entry {
    pub(crate) fn log(self, node: NodeId) {
        match self {
            Self::Update(update, name) => match &*update {
                Update::Event(happened) => event(node, name.as_deref(), happened),
                Update::Warning(given) => warning(node, given),
                Update::Lagged { lost } => warn!(%node, lost, "events lost"),
                Update::Snapshot(_) => {}
            },
            Self::Address { before, advertised } => {
                info!(%node, %before, %advertised, "advertised address changed");
            }
            Self::Accused { advertised, dead, is_new } => accused(node, advertised, dead, is_new),
            Self::Missing { topic, origin, first, last } => {
                debug!(%node, %topic, %origin, first, last, "missed messages on a topic");
            }
            Self::Dropped(reason) => warning(node, &Warning::Dropped(reason)),
            Self::Unresolved(seed, error) => {
                debug!(%node, seed, error, "cannot resolve seed");
            }
            Self::KeyLimit(limit) => warn!(%node, "write rejected: {limit}"),
            Self::ClockStep => info!(%node, "{}", LeaseLoss::ClockStep),
            Self::LeaseLost { name, loss } => warn!(%node, "lost the lease {name:?}: {loss}"),
            Self::ReadyWithoutVote => {
                warn!(%node, "ready, but not voting yet: restarting another voter now can cost the quorum");
            }
            Self::NotReady(cause) => warn!(%node, "not ready in time: {cause}"),
            Self::ReadyLate => info!(%node, "the node is ready now"),
            Self::IsolationCause(cause) => warn!(%node, "{cause}"),
            Self::Joined => info!(%node, "joined the cluster"),
            Self::Founded { is_discovering: false } => info!(%node, "started the cluster"),
            Self::Founded { is_discovering: true } => info!(
                %node,
                "started the cluster: if it exists already, check that UDP port 5353 is open for mDNS"
            ),
            Self::FileWritten(path) => {
                info!(%node, file = %path.display(), "the file is writable again");
            }
        }
    }
}

/// Logs the start of a node.
pub(crate) fn started(started: &Node, bound: SocketAddr, cluster: &str, seeds: &[String]) {
    let local = started.local();
    let node = local.id();
    let epoch = local.epoch().get();
    let advertised = local.address();
    let keys = started.seal_keys();
    let seal = started.seal_mode();
    let key = keys.first().map(|status| display(status.key.id()));
    info!(%node, epoch, %bound, %advertised, cluster, ?seeds, %seal, key, "started");
}

pub(crate) fn warning(node: NodeId, warning: &Warning) {
    match warning {
        Warning::NoSeed { .. }
        | Warning::DiscoveryFailed { .. }
        | Warning::NoRoom { .. }
        | Warning::MessagesUnsent { .. }
        | Warning::Dropped(_)
        | Warning::Lease(_)
        | Warning::NotDialed { .. }
        | Warning::OutdatedMember { .. }
        | Warning::TooManyOpenFiles => {
            warn!(%node, "{warning}");
        }
        Warning::Unresolved { seed, .. } => warn!(%node, seed, "{warning}"),
        Warning::OtherCluster { from }
        | Warning::OtherVersion { from, .. }
        | Warning::Unreadable { from, .. } => {
            warn!(%node, %from, "{warning}");
        }
        Warning::ConnectionRefused { peer, .. } => warn!(%node, %peer, "{warning}"),
        Warning::FileNotWritten { path, .. } => warn!(%node, file = %path.display(), "{warning}"),
        // The start has logged it.
        Warning::FileDamaged { .. } => {}
    }
}

/// Logs that peers suspect this node, as a warning if that is new.
fn accused(node: NodeId, advertised: SocketAddr, dead: bool, is_new: bool) {
    if is_new {
        let verdict = if dead { "dead" } else { "suspect" };
        let hint = "expected after a partition or a pause; otherwise check that they can reach the advertised address";
        warn!(%node, %advertised, hint, "other members marked this node as {verdict}");
    } else {
        debug!(%node, %advertised, dead, "marked as suspect or dead again");
    }
}

pub(crate) fn received(node: NodeId, from: SocketAddr, bytes: usize, result: Result<(), Reject>) {
    match result {
        Ok(()) => trace!(%node, %from, bytes, "datagram received"),
        Err(reject) => debug!(%node, %from, bytes, %reject, "datagram rejected"),
    }
}

pub(crate) fn sent(node: NodeId, to: SocketAddr, bytes: usize) {
    trace!(%node, %to, bytes, "datagram sent");
}

pub(crate) fn request(node: NodeId, to: SocketAddr, bytes: usize) {
    trace!(%node, %to, bytes, "request sent");
}

pub(crate) fn served(node: NodeId, from: SocketAddr, bytes: usize, result: Result<(), Reject>) {
    match result {
        Ok(()) => trace!(%node, %from, bytes, "request served"),
        Err(reject) => debug!(%node, %from, bytes, %reject, "request rejected"),
    }
}

pub(crate) fn connection_closed(node: NodeId, from: SocketAddr, reason: Closed) {
    debug!(%node, %from, %reason, "connection closed");
}

pub(crate) fn request_failed(node: NodeId, to: SocketAddr, error: &dyn Display) {
    debug!(%node, %to, %error, "request failed");
}

pub(crate) fn socket(node: NodeId, what: &'static str, error: &dyn Display) {
    debug!(%node, what, %error, "socket error");
}

pub(crate) fn snapshot(node: NodeId, error: &SnapshotError) {
    warn!(%node, error = %Report(error), "cannot load the snapshot");
}

pub(crate) fn keys_file(node: NodeId, error: &KeysFileError) {
    warn!(%node, error = %Report(error), "cannot load the keys file");
}

pub(crate) fn keys_overflow(node: NodeId, error: &KeysFileError) {
    warn!(%node, "{error}");
}

pub(crate) fn keys_moved_aside(node: NodeId, file: &Path) {
    warn!(%node, file = %file.display(), "moved the damaged keys file aside");
}

pub(crate) fn keys_torn(node: NodeId, file: &Path) {
    let file = file.display();
    warn!(%node, %file, "dropped the incomplete end of the keys file, which is normal only after a crash");
}

pub(crate) fn keys_without_history(node: NodeId, copy: &Path) {
    warn!(
        %node,
        copy = %copy.display(),
        "the keys file has no history, so keys that were removed before the cluster kept one may return"
    );
}

pub(crate) fn keys_restored(node: NodeId, restored: usize) {
    debug!(%node, restored, "restored shared keys from the keys file");
}

fn key_changed(node: NodeId, owner: Option<NodeId>, key: &[u8], change: &'static str) {
    let owner = owner.map(display);
    debug!(%node, owner, key = %key.escape_ascii(), change, "key");
}

pub(crate) fn epoch_reduced(node: NodeId, stored: Epoch, to: Epoch) {
    let stored = stored.get();
    let to = to.get();
    warn!(%node, stored, to, "the epoch in the snapshot is years ahead of the wall clock");
}

pub(crate) fn epoch_not_stored(node: NodeId) {
    let hint = "free some disk space, or correct the clock";
    error!(%node, hint, "the wall clock is behind the stored epoch, so the node cannot start on a full disk");
}

pub(crate) fn unnamed_cluster(node: NodeId) {
    warn!(%node, "no cluster name is set, so this cluster may merge with another unnamed one");
}

pub(crate) fn panicked(node: NodeId) {
    error!(%node, "the thread that drives the node has panicked");
}

fn event(node: NodeId, name: Option<&str>, event: &Event) {
    let log_change = |change: &'static str, member: &Member| {
        info!(
            %node,
            member = %member.id(),
            name = member.tag("name"),
            address = %member.address(),
            epoch = member.epoch().get(),
            change,
            "membership"
        );
    };
    match event {
        Event::Member(MemberEvent::Up { member }) => log_change("up", member),
        Event::Member(MemberEvent::Updated { member, changes }) => {
            log_change("updated", member);
            debug!(%node, member = %member.id(), %changes, "update");
        }
        Event::Member(MemberEvent::Suspected { member }) => log_change("suspected", member),
        Event::Member(MemberEvent::Refuted { member }) => log_change("refuted", member),
        Event::Member(MemberEvent::Failed { member, why }) => {
            log_change("failed", member);
            debug!(%node, member = %member.id(), %why, "marked as dead");
        }
        Event::Member(MemberEvent::Left { member }) => log_change("left", member),
        Event::Member(MemberEvent::Forgotten { id }) => {
            info!(%node, member = %id, change = "forgotten", "membership");
        }
        Event::Detector(DetectorEvent::Isolated) => {
            let hint = "check this node's network; if its peers are gone, forget them or set an isolation timeout";
            warn!(%node, hint, "this node is isolated: no member is responding");
        }
        Event::Detector(DetectorEvent::Reconnected) => {
            info!(%node, "this node is no longer isolated");
        }
        Event::Detector(DetectorEvent::DatagramsBlocked { id }) => {
            warn!(
                %node,
                member = %id,
                name,
                "a member responds over TCP, but not to datagrams: check that UDP is allowed"
            );
        }
        Event::Detector(DetectorEvent::LargeDatagramsLost { id }) => {
            let hint = "the path MTU may be too small: lower the datagram budget on all members";
            warn!(%node, member = %id, name, hint, "large datagrams do not reach a member");
        }
        Event::Detector(DetectorEvent::ClockDiffers { id, ahead }) => {
            let ahead_s = ahead / 1_000;
            warn!(%node, member = %id, name, ahead_s, "the clock of a member differs from the local clock");
        }
        Event::Detector(DetectorEvent::ClockAgrees { id }) => {
            info!(%node, member = %id, name, "the clock of a member is back in sync");
        }
        Event::Detector(DetectorEvent::ZoneDiffers { id, measured, expected }) => {
            warn!(%node, member = %id, name, ?measured, ?expected, "the measured RTT does not match the zone tags");
        }
        Event::Member(event @ MemberEvent::TableFull) => warn!(%node, "{event}"),
        Event::Local(LocalEvent::Conflict { address }) => {
            warn!(%node, %address, "id conflict: another process uses this node's id");
        }
        Event::Local(LocalEvent::IdChanged { old, new }) => {
            warn!(node = %new, %old, "the other process keeps the id, and this node continues with a new one");
        }
        // The caller logs it, since only the first one is a warning.
        Event::Local(LocalEvent::Accused { .. }) => {}
        Event::Seal(event) => info!(%node, "{event}"),
        Event::Local(LocalEvent::Left) => info!(%node, "left"),
        Event::Key(
            event @ (KeyEvent::StoreFull
            | KeyEvent::Refused { .. }
            | KeyEvent::StampsAhead { .. }
            | KeyEvent::NotHandedOver),
        ) => {
            warn!(%node, "{event}");
        }
        Event::Key(KeyEvent::Changed { owner, key }) => key_changed(node, *owner, key, "set"),
        Event::Key(KeyEvent::Removed { owner, key }) => key_changed(node, *owner, key, "removed"),
        Event::Key(KeyEvent::Voided { owner }) => {
            debug!(%node, %owner, "dropped all keys owned by a member");
        }
        _ => trace!(%node, ?event, "event"),
    }
}
