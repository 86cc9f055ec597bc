//! The kinds of problems. Alerts match on their codes, so a code never changes.

/// A kind of problem, and what an operator should do about it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Kind {
    pub(super) code: &'static str,
    pub(super) action: &'static str,
}

pub(super) const NOT_READY: Kind = Kind {
    code: "not-ready",
    action: "fix any other problem first; `gossip wait` returns once the agent is ready",
};

pub(super) const SEED_FAILED: Kind = Kind {
    code: "seed-failed",
    action: "check `join`, that the seeds are running, and that their port is open for UDP and TCP",
};

pub(super) const WRONG_CLUSTER: Kind = Kind {
    code: "wrong-cluster",
    action: "compare `cluster` and `key-file` with those of the seed",
};

pub(super) const UDP_BLOCKED: Kind = Kind {
    code: "udp-blocked",
    action: "allow UDP on the gossip port in both directions, and test it with `gossip reachability`",
};

pub(super) const UNREACHABLE_ADDRESS: Kind = Kind {
    code: "unreachable-address",
    action: "set `advertise` to an address that all members can reach, or open its port for UDP and TCP",
};

pub(super) const ISOLATED: Kind = Kind {
    code: "isolated",
    action: "check this machine's network; if the peers are gone, run `gossip forget MEMBER` or set `isolation-timeout`",
};

pub(super) const DEGRADED: Kind =
    Kind { code: "degraded", action: "check this machine's CPU load and packet loss" };

pub(super) const CONGESTED: Kind = Kind { code: "congested", action: "look for a saturated link" };

pub(super) const CLOCK_SKEW: Kind = Kind {
    code: "clock-skew",
    action: "synchronise the clocks, or an earlier write to a shared key may override a later one",
};

pub(super) const PACKETS_REJECTED: Kind = Kind {
    code: "packets-rejected",
    action: "correct the sender's `join`, `cluster` or `key-file`",
};

pub(super) const CONNECTION_REJECTED: Kind =
    Kind { code: "connection-rejected", action: "compare `gossip agent --check` on both machines" };

pub(super) const OUT_OF_FILES: Kind = Kind {
    code: "out-of-files",
    action: "raise the open-file limit of the shell or the systemd unit, and restart the agent",
};

pub(super) const NO_QUORUM: Kind = Kind {
    code: "no-quorum",
    action: "start the missing voters, which `gossip lease` lists; until then, no lease is granted or renewed",
};

pub(super) const SEAT_CONFLICT: Kind =
    Kind { code: "seat-conflict", action: "give each voter a unique `seat`, with the same count" };

pub(super) const KEYS_REFUSED: Kind = Kind {
    code: "keys-refused",
    action: "raise the key limits and restart the agent, or remove keys",
};

pub(super) const DATA_DROPPED: Kind = Kind {
    code: "data-dropped",
    action: "speed up the subscriber or handler, or send less; after lost messages, check the network",
};

pub(super) const FILE_UNWRITABLE: Kind = Kind {
    code: "file-unwritable",
    action: "free some space or correct the permissions; until then, recent writes exist only in memory",
};

pub(super) const CHECK_FAILING: Kind =
    Kind { code: "check-failing", action: "restore the service; until then, its tag is withdrawn" };

pub(super) const CERTIFICATE_EXPIRING: Kind = Kind {
    code: "certificate-expiring",
    action: "install a new certificate, which the agent loads without a restart",
};

pub(super) const TLS_FILES_INVALID: Kind =
    Kind { code: "tls-files-invalid", action: "correct the files before the agent restarts" };
