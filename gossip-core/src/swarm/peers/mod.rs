//! A member's peers: Kademlia's routing table (Maymounkov and Mazières, IPTPS 2002), with mutual entries.
//!
//! With peers in every subtree, broadcast needs no tree. HyParView keeps five random neighbours instead, which is
//! cheaper while idle, but Plumtree then has to flood to learn a tree.
//!
//! A member keeps a peer only while that peer keeps it. No member therefore appears in thousands of tables, and a
//! member behind a NAT appears only in the tables of members that can reach it. The pings that check a peer also keep
//! the NAT mapping alive.
//!
//! Two members disconnect when each has four other peers in the other's subtree. Otherwise the older members would fill
//! up, and newcomers would find no peers. A member with hardly any peers in a subtree is accepted beyond the limit as
//! an *overflow peer*, because a subtree's only member is needed by all of its neighbours. Overflow peers do not count
//! towards a member's interest in others.
//!
//! # The life cycle of a peer
//!
//! 1. [`discovery`] pings a seed or a peer, whose ack brings [`referrals`] to other members.
//! 2. [`attempts`] pings those that the [`table`] wants, and falls back to hole punching.
//! 3. The [`handshake`] adds a [`contact`] to the table if the interests of both sides suffice.
//! 4. [`maintenance`] pings it, at the rate that [`activity`] sets. [`migration`] follows it to a new address.
//! 5. It is removed after a bye, after eight unanswered pings, once both sides have enough peers, or by a [ban](bans).
//!    Discovery then refills its subtree.
//!
//! From the addresses that its peers report, [`nat`] decides whether the member takes part in the tree or is a leaf.
//!
//! Most times are counted in *rounds* of `ping_interval`, which is 500 ms by default.

mod activity;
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
