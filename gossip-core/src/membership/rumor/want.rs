//! Requests for advertised records.

use smallvec::SmallVec;

use super::{MAX_HOT_KEYS, Rumors};
use crate::id::ShortIds;
use crate::membership::context::Context;
use crate::replica::{Advert, Set, View};
use crate::transport::draft::RumorDraft;
use crate::{Address, Instant, NodeId};

/// Maximum number of requests in progress, for members and for keys.
pub(super) const MAX_REQUESTS: usize = 64;
const MAX_KEY_REQUESTS: usize = MAX_HOT_KEYS;

/// Maximum number of fallback members for each request.
const MAX_FALLBACKS: usize = 3;

/// A request for an advertised record.
#[derive(Clone, Debug)]
pub(super) struct Request {
    advert: Advert,
    /// When this node asks another member.
    pub(super) retry_at: Instant,
    /// Other members that advertised the record, and that this node has not asked.
    fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
}

impl Rumors {
    fn max_requests(&self) -> usize {
        match self.set {
            Set::Members => MAX_REQUESTS,
            Set::Keys => MAX_KEY_REQUESTS,
        }
    }

    /// Handles adverts and returns the records to request from the sender now. If this node has
    /// already requested all that it lacks, it remembers `from` for the retry of one of them.
    pub(crate) fn on_advert<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        from: Option<NodeId>,
        adverts: impl Iterator<Item = Advert>,
    ) -> ShortIds {
        let mut wanted = SmallVec::new();
        // Of the requests in progress, the first one with the fewest members to retry.
        let mut fewest_fallbacks = None;
        for advert in adverts.filter(|advert| lacks(view, *advert)) {
            let known = |request: &Request| request.advert.short == advert.short;
            if let Some(index) = self.requests.iter().position(known) {
                let fallbacks = |index: &usize| self.requests[*index].fallbacks.len();
                fewest_fallbacks =
                    fewest_fallbacks.into_iter().chain([index]).min_by_key(fallbacks);
            } else if self.requests.len() < self.max_requests() {
                wanted.push(advert.short);
                self.track_request(cx, advert, SmallVec::new());
            } else {
                cx.stats.rumors.wants_dropped += 1;
            }
        }
        if let Some((from, index)) = from.zip(fewest_fallbacks).filter(|_| wanted.is_empty()) {
            let fallbacks = &mut self.requests[index].fallbacks;
            if fallbacks.len() < MAX_FALLBACKS && !fallbacks.contains(&from) {
                fallbacks.push(from);
            }
        }
        wanted
    }

    /// Remembers a request. For a key it waits at least an RTT, because an early retry would fetch a second copy.
    fn track_request<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        advert: Advert,
        fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
    ) {
        let mut timeout = cx.timing.rumor_interval() / 4;
        if self.set == Set::Keys {
            timeout = timeout.max(cx.paths.rtt().timeout().unwrap_or_default());
        }
        let retry_at = cx.now + timeout;
        let index = self.requests.partition_point(|request| request.retry_at <= retry_at);
        self.requests.insert(index, Request { advert, retry_at, fallbacks });
    }

    /// Requests missing records from other members.
    pub(super) fn retry<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        while self.requests.front().is_some_and(|request| request.retry_at <= cx.now) {
            let Some(Request { advert, mut fallbacks, .. }) = self.requests.pop_front() else {
                return;
            };
            if !lacks(view, advert) {
                continue;
            }
            // Without fallbacks, this node requests the record from the next member that advertises it.
            if let Some(from) = fallbacks.pop() {
                cx.send(from, RumorDraft::want(self.set, advert.short));
                self.track_request(cx, advert, fallbacks);
            }
        }
    }
}

/// Returns whether this node lacks an advertised record, or its version, and has room for it.
fn lacks(view: View<'_>, advert: Advert) -> bool {
    match view.advert_of(advert.short) {
        Some(known) => known != advert,
        None => !view.is_full(),
    }
}
