//! Log statements, which compile to nothing without the `log` feature.
//!
//! Each takes a context first, whose `log_prefix` method names the time and the node, because a simulation runs many
//! nodes in virtual time. Never log an encryption key, a nonce, metadata, a key, a value or a payload.

use core::fmt::{self, Display};

use crate::{Instant, NodeId};

/// The start of a log line, such as `12.345 s 2f02fd80`.
pub(crate) struct Prefix {
    pub(crate) now: Instant,
    pub(crate) node: NodeId,
}

impl Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.8}", Seconds(self.now), self.node)
    }
}

/// An instant in seconds since the origin, such as `12.345 s`.
pub(crate) struct Seconds(pub(crate) Instant);

impl Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0.as_micros() / 1_000;
        write!(f, "{}.{:03} s", millis / 1_000, millis % 1_000)
    }
}

#[cfg(feature = "log")]
macro_rules! log_at {
    ($level:ident, $cx:expr, $($message:tt)+) => {
        ::log::$level!("{}: {}", $cx.log_prefix(), format_args!($($message)+))
    };
}

/// Only checks the arguments, which therefore count as used.
#[cfg(not(feature = "log"))]
macro_rules! log_at {
    ($level:ident, $cx:expr, $($message:tt)+) => {
        if false {
            _ = format_args!("{}: {}", $cx.log_prefix(), format_args!($($message)+));
        }
    };
}

/// Logs a change of state. A healthy, idle cluster has none.
macro_rules! debug {
    ($($arguments:tt)+) => { $crate::util::log::log_at!(debug, $($arguments)+) };
}

/// Logs a routine step.
macro_rules! trace {
    ($($arguments:tt)+) => { $crate::util::log::log_at!(trace, $($arguments)+) };
}

pub(crate) use {debug, log_at, trace};
