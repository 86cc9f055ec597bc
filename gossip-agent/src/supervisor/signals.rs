//! The signals that are forwarded between a job and its owner.

use std::io;

use futures_util::future::select_all;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

/// The signals that this process handles.
pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Handles only SIGTERM.
    pub(crate) fn terminate() -> io::Result<Self> {
        Ok(Self(vec![(Signal::TERM, unix::signal(SignalKind::terminate())?)]))
    }

    /// Handles the other forwarded signals too. Children started after this do not inherit `SIG_IGN` from `nohup`.
    pub(crate) fn and_others(mut self) -> io::Result<Self> {
        for signal in [Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2] {
            self.0.push((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
        }
        Ok(self)
    }

    /// Waits for the next signal. It is cancel safe.
    pub(crate) async fn recv(&mut self) -> Signal {
        let streams = self.0.iter_mut().map(|(_, stream)| Box::pin(stream.recv()));
        let index = select_all(streams).await.1;
        self.0[index].0
    }
}
