//! The updates that a member sends to its subscribers and its log.

use std::fmt::{self, Display};

use gossip_core::NodeId;
use gossip_core::swarm::ContactEvent;
use tracing::{debug, info, warn};

use super::Event;
use crate::Warning;
use crate::queues::events::HasPayload;

/// An item yielded by [`Events`](super::Events).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Update {
    /// An event, such as a message, a gap or a change of peers.
    Event(Event),
    /// A warning, which the member also logs.
    Warning(Warning),
    /// The subscriber fell behind and missed updates, which may include messages.
    Lagged {
        /// The number of updates missed.
        lost: u64,
    },
}

impl Update {
    /// Returns whether to log this update. Application messages are not logged.
    pub(super) fn is_logged(&self) -> bool {
        !matches!(self, Self::Event(Event::Message(_) | Event::Pending { .. } | Event::Ready))
    }

    pub(super) fn log(&self, node: NodeId, swarm: &str) {
        match self {
            Self::Warning(_)
            | Self::Lagged { .. }
            | Self::Event(
                Event::Isolated
                | Event::Gap { .. }
                | Event::Contact(ContactEvent::LargeDatagramsLost { .. }),
            ) => warn!(%node, swarm, "{self}"),
            Self::Event(Event::Reconnected | Event::Left) => info!(%node, swarm, "{self}"),
            Self::Event(_) => debug!(%node, swarm, "{self}"),
        }
    }
}

impl HasPayload for Update {
    fn payload_len(&self) -> Option<usize> {
        match self {
            Self::Event(Event::Message(message) | Event::Pending { message, .. }) => {
                Some(message.payload.len())
            }
            _ => None,
        }
    }
}

impl Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event(event) => Display::fmt(event, f),
            Self::Warning(Warning::NoSeed { seeds }) => {
                let seeds = Vec::from_iter(seeds.iter().map(|(address, _)| address));
                write!(
                    f,
                    "no response from seeds {seeds:?}; if they are running, \
                    check the addresses, swarm name, keyring and signed mode"
                )
            }
            Self::Warning(Warning::OtherCluster { from }) => {
                write!(
                    f,
                    "ignoring packets from {from}: it belongs to another swarm, or only one side uses signed mode"
                )
            }
            Self::Warning(warning) => Display::fmt(warning, f),
            &Self::Lagged { lost } => Display::fmt(&Event::Lagged { lost }, f),
        }
    }
}
