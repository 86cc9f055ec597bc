//! Events of the member table.

use core::fmt::{self, Debug, Display};

use crate::member::{Changes, Member};
use crate::{NodeId, Verdict};

/// A change in the member table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum MemberEvent<A> {
    /// A member appeared: new, back from the dead, or back after leaving.
    Up {
        /// The member.
        member: Member<A>,
    },
    /// A live member changed its metadata or address, restarted, or began to leave.
    Updated {
        /// The member, with its new values.
        member: Member<A>,
        /// The parts that changed since the last event about this member.
        changes: Changes,
    },
    /// Some member could not reach this one (SWIM's suspicion). It may still refute.
    Suspected {
        /// The member.
        member: Member<A>,
    },
    /// A suspected member refuted the suspicion: it is live.
    Refuted {
        /// The member.
        member: Member<A>,
    },
    /// A member was declared dead.
    Failed {
        /// The member.
        member: Member<A>,
        /// The evidence.
        why: Verdict,
    },
    /// A member left voluntarily. There may have been no [`Up`](Self::Up) for it if this node
    /// first heard of it after it had left.
    Left {
        /// The member.
        member: Member<A>,
    },
    /// A departed member was removed: after its retention, by [`Node::forget`](crate::Node::forget),
    /// or for a newcomer if the table was full. A full table also drops suspects that have
    /// never answered this node.
    Forgotten {
        /// The member's id.
        id: NodeId,
    },
    /// The member table is full, so this node refuses newcomers. Reported once until there is
    /// room again.
    TableFull,
}

impl<A> MemberEvent<A> {
    /// Returns the member, if the event carries one.
    #[must_use]
    pub fn member(&self) -> Option<&Member<A>> {
        match self {
            Self::Up { member }
            | Self::Updated { member, .. }
            | Self::Suspected { member }
            | Self::Refuted { member }
            | Self::Failed { member, .. }
            | Self::Left { member } => Some(member),
            Self::Forgotten { .. } | Self::TableFull => None,
        }
    }
}

/// Writes one line, as in `2f02fd80 joined and is up, at 127.0.0.1:7946`.
impl<A: Debug> Display for MemberEvent<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Up { member } => member.write_line(f, format_args!(" joined and")),
            Self::Updated { member, changes } => {
                member.write_line(f, format_args!(" {changes} and"))
            }
            Self::Suspected { member } => {
                member.write_line(f, format_args!(" does not answer and"))
            }
            Self::Refuted { member } => {
                member.write_line(f, format_args!(" refuted the suspicion and"))
            }
            Self::Failed { member, why } => {
                member.write_line(f, format_args!(" failed and"))?;
                why.accusers.iter().enumerate().try_for_each(|(index, accuser)| {
                    let before = match index {
                        0 => ", suspected by",
                        _ if index + 1 == why.accusers.len() => " and",
                        _ => ",",
                    };
                    write!(f, "{before} {accuser:.8}")
                })
            }
            Self::Left { member } => Display::fmt(member, f),
            Self::Forgotten { id } => write!(f, "{id:.8} is forgotten"),
            Self::TableFull => f.write_str("the member table is full (`members.max`)"),
        }
    }
}
