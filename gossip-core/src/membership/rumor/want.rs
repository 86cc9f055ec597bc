//! Requests for advertised records.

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
    /// When this node asks another member.
    pub(super) retry_at: Instant,
    /// Other members that advertised the record, and that this node has not asked.
    fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
}

impl Rumors {
    /// Returns the advertised records to request from the sender now. If all missing records are already requested,
    /// `from` becomes a fallback for one of them.
    pub(crate) fn on_advert<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        view: View<'_>,
        from: Option<NodeId>,
        adverts: impl Iterator<Item = Advert>,
    ) -> ShortIds {
        let mut wanted = SmallVec::new();
        // The index of the first matching request with the fewest fallbacks.
        let mut fewest_fallbacks = None;
        for advert in adverts.filter(|advert| lacks(view, *advert)) {
            let known = |request: &Request| request.advert.short == advert.short;
            if let Some(index) = self.requests.iter().position(known) {
                let fallbacks = |index: usize| self.requests[index].fallbacks.len();
                if fewest_fallbacks.is_none_or(|fewest| fallbacks(index) < fallbacks(fewest)) {
                    fewest_fallbacks = Some(index);
                }
            } else if self.requests.len() < self.max_hot() {
                wanted.push(advert.short);
                // Few members advertise a record, so the first one is its own fallback.
                self.track_request(cx, advert, from.into_iter().collect());
            } else {
                cx.stats.rumors.wants_dropped += 1;
            }
        }
        if wanted.is_empty()
            && let Some(from) = from
            && let Some(index) = fewest_fallbacks
        {
            let fallbacks = &mut self.requests[index].fallbacks;
            if fallbacks.len() < MAX_FALLBACKS && !fallbacks.contains(&from) {
                fallbacks.push(from);
            }
        }
        wanted
    }

    /// Schedules a request's retry. It waits at least one RTO, because an early retry would fetch a second copy.
    fn track_request<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        advert: Advert,
        fallbacks: SmallVec<[NodeId; MAX_FALLBACKS]>,
    ) {
        let rto = cx.paths.rtt().timeout().unwrap_or_default();
        let retry_at = cx.now + rto.max(cx.timing.rumor_interval() / 4);
        let index = self.requests.partition_point(|request| request.retry_at <= retry_at);
        self.requests.insert(index, Request { advert, retry_at, fallbacks });
        debug_assert!(self.requests.len() <= self.max_hot(), "requests are bounded");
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
