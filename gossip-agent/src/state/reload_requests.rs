//! The channel on which the API asks the agent's main task for a reload.

use std::sync::OnceLock;

use tokio::sync::{mpsc, oneshot};

use crate::api_types::Reloaded;

/// The changes of a reload, or the reason why the settings are invalid.
pub(crate) type ReloadResult = Result<Reloaded, String>;

/// A change that a reload made, or the reason why it did not.
pub(crate) type Outcome = Result<String, String>;

/// A reload request, which receives the result.
pub(crate) type Request = oneshot::Sender<ReloadResult>;

/// The sending end of the channel.
#[derive(Default)]
pub(crate) struct ReloadRequests(OnceLock<mpsc::Sender<Request>>);

impl ReloadRequests {
    /// Opens the channel. Only the first receiver gets requests.
    pub(crate) fn listen(&self) -> mpsc::Receiver<Request> {
        let (sender, receiver) = mpsc::channel(1);
        self.0.get_or_init(|| sender);
        receiver
    }

    /// Requests a reload and waits for the result. Returns `None` if there is no receiver.
    pub(crate) async fn request(&self) -> Option<ReloadResult> {
        let (request, result) = oneshot::channel();
        self.0.get()?.send(request).await.ok()?;
        result.await.ok()
    }
}
