//! Real agents on loopback, used through their control API and the CLI.

mod access;
mod api;
mod cluster_guard;
mod commands;
mod data_dir;
mod demo;
#[cfg(target_os = "linux")]
mod discovery;
#[cfg(target_os = "linux")]
mod disk;
mod dns;
mod durability;
mod handlers;
mod health;
mod isolation;
mod key_limits;
mod keyring;
mod keys;
mod leased_commands;
mod leases;
mod lifecycle;
#[cfg(feature = "tls")]
mod openssl;
mod packaging;
mod plaintext;
mod problems;
mod reachability;
mod readiness;
mod running;
mod scripts;
mod settings;
mod signals;
mod tags_file;
#[cfg(feature = "tls")]
mod tls;
#[cfg(feature = "tls")]
mod tls_files;
mod transport;
