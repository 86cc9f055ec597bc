//! The peers of a member: Kademlia's routing table (Maymounkov and Mazières, IPTPS 2002), with mutual entries.
//!
//! A member keeps a peer only while that peer keeps it. So nobody appears in thousands of tables, and a member behind a
//! NAT appears only in those of members that can reach it.

pub(super) mod attempts;
pub(super) mod bans;
pub(super) mod contact;
pub(super) mod discovery;
mod handshake;
pub(super) mod maintenance;
mod migration;
pub(super) mod nat;
mod referrals;
pub(super) mod table;
