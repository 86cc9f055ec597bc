//! The codes of problems.

/// Each code, and the next step for an operator. Alerts match on a code, so it never changes.
///
/// Problems are listed in this order, in which those that can cause others come first.
pub(super) const CODES: [(&str, &str); 22] = [
    ("wrong-cluster", "compare `cluster` and `key-file` with those of the seed"),
    ("outdated-member", "bring every member to 0.1.4 before any of them runs a later release"),
    (
        "udp-blocked",
        "allow UDP on the gossip port in both directions, and test it with `gossip reachability`",
    ),
    (
        "unreachable-address",
        "make sure that `advertise` or `interface` gives this machine's own address, and that its port is open for UDP and TCP",
    ),
    ("connection-rejected", "compare `gossip agent --check` on both machines"),
    (
        "out-of-files",
        "raise the open-file limit of the shell or the systemd unit, and restart the agent",
    ),
    (
        "discovery-failed",
        "bring the LAN interface up and allow UDP port 5353 on it, or name the seeds with `join`",
    ),
    (
        "seed-failed",
        "check that the seeds resolve and are running, and that their port is open, or remove them from `join`; a saved peer needs no action unless `gossip wait` names it; for discovered seeds, also compare `key-file`",
    ),
    (
        "isolated",
        "check this machine's network; if the peers are gone, run `gossip forget MEMBER` or set `isolation-timeout`",
    ),
    (
        "file-unwritable",
        "free some space or correct the path and permissions; until then, writes of shared keys can fail",
    ),
    ("keys-refused", "raise the key limits and restart the agent, or remove keys"),
    ("seat-conflict", "give each voter a unique `seat`, with the same count"),
    (
        "no-quorum",
        "see the voters with `gossip lease`: start the missing ones, or check the network and compare `lease-duration`",
    ),
    ("certificate-expiring", "install a new certificate, which the agent loads without a restart"),
    ("tls-files-invalid", "correct the files before the agent restarts"),
    ("check-failing", "restore the service; until then, its tag is withdrawn"),
    (
        "data-dropped",
        "speed up the subscriber or handler, or send less; after lost messages, check the network",
    ),
    (
        "clock-skew",
        "synchronise the clocks, or an earlier write to a shared key may override a later one",
    ),
    ("congested", "look for a saturated link"),
    ("degraded", "check this machine's CPU load and packet loss"),
    (
        "packets-rejected",
        "compare `cluster` and `key-file` on both machines, or correct the sender's `join`",
    ),
    ("not-ready", "fix any other problem first; `gossip wait` returns once the agent is ready"),
];
