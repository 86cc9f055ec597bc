//! Sets of handled signals, such as those that are forwarded between a job and its owner.

use std::io;

use futures_util::future::select_all;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

/// The signals that this process handles.
pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Handles the given signals.
    pub(crate) fn new(signals: &[Signal]) -> io::Result<Self> {
        Self(Vec::new()).and(signals)
    }

    /// Adds the signals that are forwarded besides SIGTERM. Children started after this do not inherit `SIG_IGN` from
    /// `nohup`.
    pub(crate) fn and_others(self) -> io::Result<Self> {
        self.and(&[Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2])
    }

    fn and(mut self, signals: &[Signal]) -> io::Result<Self> {
        for &signal in signals {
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
