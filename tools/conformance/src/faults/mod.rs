//! Scenarios in which system calls fail. Socket errors must not stop a driver.
//!
//! A node's driver must run on threads that are spawned when the node starts, since the failures apply
//! to one thread and to those that it spawns.

#[cfg(unix)]
mod open_files;
#[cfg(target_os = "linux")]
mod seccomp;

use crate::Scenario;

/// Declares the module of each scenario, and lists all of them by name.
macro_rules! scenarios {
    ($(#[$system:meta] $name:ident)*) => {
        $(#[$system] mod $name;)*

        /// All scenarios that this system supports, by name.
        pub const ALL: &[(&str, Scenario)] =
            &[$(#[$system] (stringify!($name), $name::run)),*];
    };
}

scenarios! {
    #[cfg(unix)]
    connections_wait_while_files_are_exhausted
    #[cfg(unix)]
    idle_connections_leave_files_free
    #[cfg(target_os = "linux")]
    refused_datagrams_are_lost
    #[cfg(target_os = "linux")]
    refused_receive_keeps_node_running
}
