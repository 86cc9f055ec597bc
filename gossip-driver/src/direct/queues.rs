//! The combined state of calls, responses and reliable sends.

use gossip_core::Instant;

use super::CallError;
use super::answers::WaitingAnswers;
use super::calls::Calls;
use super::sends::Sends;
use crate::wait::Notifiers;

/// This node's unfinished operations that address a single member.
#[derive(Default)]
pub(crate) struct Direct {
    pub(crate) calls: Calls,
    pub(crate) answers: WaitingAnswers,
    pub(crate) sends: Sends,
    /// Whether a call, a request or a pause has ended since the backlogs were last served.
    pub(crate) may_have_room: bool,
    /// What the node was last told about the backlogs.
    pub(crate) has_backlog: bool,
    /// The callers to wake.
    pub(crate) due: Notifiers,
}

impl Direct {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.calls.deadline().into_iter().chain(self.sends.deadline()).min()
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.calls.end_waiting(now, CallError::TimedOut, &mut self.due);
        self.sends.expire(now, &mut self.due);
        self.may_have_room = true;
    }
}
