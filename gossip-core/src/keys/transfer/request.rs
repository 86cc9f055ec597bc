//! The requests of a pass.

use super::{Page, Transfer};
use crate::membership::context::Context;
use crate::replica::Set;
use crate::transport::requests::{MAX_RETRIES, RequestKind};
use crate::{Address, NodeId};

impl Transfer {
    /// Begins a pass, which is exclusive from the start if this node `lacks_keys`. Returns whether it begins.
    pub(crate) fn pull<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        source: NodeId,
        lacks_keys: bool,
    ) -> bool {
        if cx.now < self.retry_at {
            return false;
        }
        self.begin(cx.now, cx.config, source, lacks_keys);
        self.request_page(cx, MAX_RETRIES)
    }

    /// Requests the current page, if there is one. Returns whether it is in flight.
    pub(crate) fn request_page<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        retries_left: u8,
    ) -> bool {
        while let Some(Page { source, first, last }) = self.page() {
            if cx.request(
                source,
                RequestKind::Sync { set: Set::Keys, first, last, next: None, retries_left },
            ) {
                return true;
            }
            self.on_failure(cx.now, cx.config);
        }
        false
    }
}
