//! The contacts of a member: Kademlia's table (Maymounkov and Mazières, IPTPS 2002), in which each entry is mutual.
//!
//! A member keeps another one only while that one keeps it. So nobody stands in thousands of tables, and a member
//! behind a NAT stands only in those of members that can reach it.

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
