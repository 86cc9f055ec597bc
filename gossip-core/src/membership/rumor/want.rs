//! Requests for advertised records.
//!
//! Retries need no backoff of their own. Each uses up one list of adverts, and congested nodes send no rounds of
//! adverts. The minimum delay before a retry also grows with the node's backoff level.

use smallvec::SmallVec;

use super::Rumors;
use crate::id::ShortIds;
use crate::membership::context::Context;
use crate::replica::{Advert, View};
use crate::transport::draft::RumorDraft;
use crate::{Address, Instant, NodeId};

/// Maximum number of fallback members for each request.
const MAX_FALLBACKS: usize = 3;

/// A request for an advertised record.
#[derive(Clone, Debug)]
pub(super) struct Request {
    advert: Advert,
    /// When this node asks a fallback.
    pub(super) retry_at: Instant,
    /// Members that advertised the record, and that each get one retry.
    fallbacks: SmallVec<NodeId, MAX_FALLBACKS>,
}

impl Rumors {
    /// Returns the advertised records that this node lacks and has not requested yet. They now count as requested.
    pub(crate) fn on_advert<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        adverts: impl Iterator<Item = Advert>,
    ) -> ShortIds {
        let mut wanted = SmallVec::new();
        for advert in adverts.filter(|advert| lacks(view, *advert)) {
            if self.find_request(advert).is_some() {
                continue;
            }
            if self.requests.len() < self.max_hot() {
                wanted.push(advert.short);
                self.track_request(cx, advert, SmallVec::new());
            } else {
                cx.stats.rumors.wants_dropped += 1;
            }
        }
        wanted
    }

    /// Makes a member a fallback for the advertised record that has the fewest. One list of adverts thus causes at most
    /// one retry. A verified member can be the fallback for its own request, because few members advertise a record.
    pub(crate) fn add_fallback(
        &mut self,
        view: View<'_>,
        from: NodeId,
        adverts: impl Iterator<Item = Advert>,
    ) {
        let missing = adverts.filter(|advert| lacks(view, *advert));
        let indices = missing.filter_map(|advert| self.find_request(advert));
        if let Some(index) = indices.min_by_key(|&index| self.requests[index].fallbacks.len()) {
            let fallbacks = &mut self.requests[index].fallbacks;
            if fallbacks.len() < MAX_FALLBACKS && !fallbacks.contains(&from) {
                fallbacks.push(from);
            }
        }
    }

    fn find_request(&self, advert: Advert) -> Option<usize> {
        self.requests.iter().position(|request| request.advert.short == advert.short)
    }

    /// Schedules a request's retry. It waits at least one RTO, because an early retry would fetch a second copy.
    fn track_request<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        advert: Advert,
        fallbacks: SmallVec<NodeId, MAX_FALLBACKS>,
    ) {
        let rto = cx.paths.rtt().timeout().unwrap_or_default();
        let retry_at = cx.now + rto.max(cx.timing.rumor_interval() / 4);
        let index = self.requests.partition_point(|request| request.retry_at <= retry_at);
        self.requests.insert(index, Request { advert, retry_at, fallbacks });
        debug_assert!(self.requests.len() <= self.max_hot(), "requests are bounded");
    }

    /// Requests missing records from their fallbacks.
    pub(super) fn retry<A: Address>(&mut self, cx: &mut Context<'_, A>, view: View<'_>) {
        while let Some(Request { advert, mut fallbacks, .. }) =
            self.requests.pop_front_if(|request| request.retry_at <= cx.now)
        {
            // Without fallbacks, this node requests the record from the next member that advertises it.
            if lacks(view, advert)
                && let Some(from) = fallbacks.pop()
            {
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
