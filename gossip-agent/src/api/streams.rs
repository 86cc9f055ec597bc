//! Streams of server-sent events.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::timeout;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Options};
use crate::api_types::{self, HISTORY_LEN};
use crate::state::Agent;
use crate::state::events::event;
use crate::util::lock;

/// Interval between keep-alives on an idle stream. They also detect disconnected clients.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Minimum size in bytes of a frame whose buffer readers share.
const MIN_SHARED_LEN: usize = 16 << 10;

/// The events with which a stream begins. Unknown query parameters are ignored: clients add them to bypass caches.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct History {
    /// Number of past events to send first, oldest first. At most 100.
    #[serde(default)]
    #[param(default = 0, maximum = 100)]
    last: usize,
}

/// Stream cluster events
///
/// A client that falls behind receives a `lagged` event, and should fetch the member list again.
#[utoipa::path(
    get,
    path = "/v1/events",
    params(History),
    responses((status = 200, body = api_types::Event, content_type = "text/event-stream"))
)]
pub(super) async fn events(
    State(agent): AgentState,
    Options(History { last }): Options<History>,
) -> ApiResult<Response> {
    if last > HISTORY_LEN {
        return Err(ApiError::bad_request(format!("`last` must be 0 to {HISTORY_LEN}")));
    }
    let permit = permit(&agent)?;
    let (past, next) = agent.events.subscribe(last);
    let next = stream::unfold((next, agent), |(mut events, agent)| async {
        let event = match events.recv().await {
            Ok(event) => event,
            Err(RecvError::Lagged(lost)) => {
                agent.observed().on_events_dropped("a client of `/v1/events`", lost);
                let lag = gossip_tokio::Update::Lagged { lost };
                Arc::new(event("lagged", format!("{lag}: fetch the member list again")))
            }
            Err(RecvError::Closed) => return None,
        };
        Some((event, (events, agent)))
    });
    Ok(serve(permit, stream::iter(past).chain(next)))
}

/// Acquires a permit for one more stream.
pub(super) fn permit(agent: &Agent) -> ApiResult<OwnedSemaphorePermit> {
    Arc::clone(&agent.streams).try_acquire_owned().map_err(|_| {
        let text = "too many streams are open: close one, or try again later";
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, text)
    })
}

/// Serves a stream of objects. It advances only as fast as the reader reads.
pub(super) fn serve<T: Serialize>(
    permit: OwnedSemaphorePermit,
    items: impl Stream<Item = T> + Send + 'static,
) -> Response {
    let frames = stream::unfold((Box::pin(items), permit), |(mut items, permit)| async {
        let frame = match timeout(KEEP_ALIVE, items.next()).await {
            Ok(item) => shared(frame(&item?)),
            Err(_) => Bytes::from_static(b":\n\n"),
        };
        Some((Ok::<_, Infallible>(frame), (items, permit)))
    });
    let head = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-cache")];
    (head, Body::from_stream(frames)).into_response()
}

/// Returns an object as a server-sent event.
fn frame(item: &impl Serialize) -> Vec<u8> {
    let mut frame = b"data: ".to_vec();
    serde_json::to_writer(&mut frame, item).expect("the types of the API are JSON");
    frame.extend(b"\n\n");
    frame
}

/// The text of an event that several readers may have yet to read.
struct Text(Arc<Vec<u8>>);

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Interns a large frame, so that it is in memory only once however many readers are slow.
fn shared(text: Vec<u8>) -> Bytes {
    static TEXTS: Mutex<Vec<Weak<Vec<u8>>>> = Mutex::new(Vec::new());
    if text.len() < MIN_SHARED_LEN {
        return text.into();
    }
    let mut texts = lock(&TEXTS);
    texts.retain(|text| text.strong_count() > 0);
    let same = texts.iter().filter_map(Weak::upgrade).find(|other| **other == text);
    let text = same.unwrap_or_else(|| {
        let text = Arc::new(text);
        texts.push(Arc::downgrade(&text));
        text
    });
    Bytes::from_owner(Text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_share_the_buffer_of_a_large_frame() {
        let place = |text: &Bytes| text.as_ptr();
        let [first, second] = [0; 2].map(|byte| shared(vec![byte; MIN_SHARED_LEN]));
        assert_eq!(place(&first), place(&second));
        let other = shared(vec![1; MIN_SHARED_LEN]);
        assert_eq!((place(&other) == place(&first), &other[..]), (false, &[1; MIN_SHARED_LEN][..]));
    }
}
