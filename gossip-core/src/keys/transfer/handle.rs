//! The requests of the key transfer, and what it replaces while it runs.

use super::{BULK, Delivered};
use crate::id::ShortId;
use crate::node::Node;
use crate::replica::Set;
use crate::transport::draft::RequestKind;
use crate::transport::requests::MAX_RETRIES;
use crate::{Address, NodeId, Status};

impl<A: Address> Node<A> {
    /// Begins a pass, which is exclusive from the start if this node `lacks_keys`. Returns whether it begins.
    pub(crate) fn begin_transfer(&mut self, source: NodeId, lacks_keys: bool) -> bool {
        self.transfer.begin(self.state.now, &self.state.config, source, lacks_keys);
        self.request_page(MAX_RETRIES)
    }

    /// Handles a member that has many keys which this node lacks. Returns whether this node will pull them.
    pub(crate) fn pull_keys(&mut self, from: NodeId) -> bool {
        if self.transfer.is_rested(self.state.now) {
            let is_begun = self.state.table.is_verified(&from) && self.begin_transfer(from, true);
            self.state.stats.repair.syncs += u64::from(is_begun);
            return is_begun;
        }
        self.transfer.on_lack();
        self.transfer.can_pull(self.state.now)
    }

    /// Returns whether the keys of a member must wait for an exclusive pass. Those of a leaving member cannot wait.
    pub(crate) fn defers_keys_of(&self, member: Option<NodeId>) -> bool {
        let source = self.transfer.exclusive_source(self.state.now);
        self.status_of(source).is_some_and(Status::is_live) && !self.is_leaving(member)
    }

    /// Handles a member that offers to push `count` keys by request. Returns whether this node pulls them instead.
    pub(crate) fn declines_push(&mut self, member: Option<NodeId>, count: usize) -> bool {
        let staying = member.filter(|_| !self.is_leaving(member));
        self.defers_keys_of(member)
            || count >= BULK && staying.is_some_and(|member| self.pull_keys(member))
    }

    fn is_leaving(&self, member: Option<NodeId>) -> bool {
        self.status_of(member) == Some(Status::Leaving)
    }

    fn status_of(&self, member: Option<NodeId>) -> Option<Status> {
        Some(self.state.table.get(&member?)?.member.status())
    }

    /// Handles the reply to a page. If the page is unfinished, `rest` is where to go on, and the retries left there.
    pub(crate) fn on_page_delivered(
        &mut self,
        reply: Delivered,
        rest: Option<(ShortId, u8)>,
        is_declined: bool,
    ) {
        let (now, config) = (self.state.now, &self.state.config);
        let (first, retries_left) = rest.unzip();
        self.transfer.on_reply(now, config, reply, first);
        if is_declined {
            self.transfer.on_declined(now, config);
        }
        self.request_page(retries_left.unwrap_or(MAX_RETRIES));
    }

    /// Handles the failure of a page. Returns whether the transfer goes on.
    pub(crate) fn on_page_failed(&mut self) -> bool {
        self.transfer.on_failure(self.state.now, &self.state.config);
        self.request_page(MAX_RETRIES)
    }

    /// Requests the current page, if there is one. Returns whether it is in flight.
    fn request_page(&mut self, retries_left: u8) -> bool {
        while let Some(page) = self.transfer.page() {
            let (set, first) = (Set::Keys, page.first);
            if self.request(page.source, RequestKind::Sync { set, first, next: None, retries_left })
            {
                return true;
            }
            self.transfer.on_failure(self.state.now, &self.state.config);
        }
        false
    }
}
