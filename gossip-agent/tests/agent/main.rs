//! Real agents on loopback, used through their control API.

mod access;
mod api;
mod dns;
mod handlers;
mod leased_commands;
mod leases;
mod packaging;
mod running;
mod settings;
