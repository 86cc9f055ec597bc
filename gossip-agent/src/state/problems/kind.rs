//! The kinds of problems.

/// A kind of problem. Those that can cause others come first, which is the order of the list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    WrongCluster,
    UdpBlocked,
    UnreachableAddress,
    ConnectionRejected,
    OutOfFiles,
    SeedFailed,
    Isolated,
    FileUnwritable,
    KeysRefused,
    SeatConflict,
    NoQuorum,
    CertificateExpiring,
    TlsFilesInvalid,
    CheckFailing,
    DataDropped,
    ClockSkew,
    Congested,
    Degraded,
    PacketsRejected,
    NotReady,
}

impl Kind {
    /// Returns the code and the next step. Alerts match on the code, so it never changes.
    pub(super) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::WrongCluster => {
                ("wrong-cluster", "compare `cluster` and `key-file` with those of the seed")
            }
            Self::UdpBlocked => (
                "udp-blocked",
                "allow UDP on the gossip port in both directions, and test it with `gossip reachability`",
            ),
            Self::UnreachableAddress => (
                "unreachable-address",
                "set `advertise` to an address that all members can reach, or open its port for UDP and TCP",
            ),
            Self::ConnectionRejected => {
                ("connection-rejected", "compare `gossip agent --check` on both machines")
            }
            Self::OutOfFiles => (
                "out-of-files",
                "raise the open-file limit of the shell or the systemd unit, and restart the agent",
            ),
            Self::SeedFailed => (
                "seed-failed",
                "check `join`, that the seeds are running, and that their port is open for UDP and TCP",
            ),
            Self::Isolated => (
                "isolated",
                "check this machine's network; if the peers are gone, run `gossip forget MEMBER` or set `isolation-timeout`",
            ),
            Self::FileUnwritable => (
                "file-unwritable",
                "free some space or correct the path and permissions; until then, recent changes exist only in memory",
            ),
            Self::KeysRefused => {
                ("keys-refused", "raise the key limits and restart the agent, or remove keys")
            }
            Self::SeatConflict => {
                ("seat-conflict", "give each voter a unique `seat`, with the same count")
            }
            Self::NoQuorum => (
                "no-quorum",
                "see the voters with `gossip lease`, and start the missing ones; until then, no lease is granted or renewed",
            ),
            Self::CertificateExpiring => (
                "certificate-expiring",
                "install a new certificate, which the agent loads without a restart",
            ),
            Self::TlsFilesInvalid => {
                ("tls-files-invalid", "correct the files before the agent restarts")
            }
            Self::CheckFailing => {
                ("check-failing", "restore the service; until then, its tag is withdrawn")
            }
            Self::DataDropped => (
                "data-dropped",
                "speed up the subscriber or handler, or send less; after lost messages, check the network",
            ),
            Self::ClockSkew => (
                "clock-skew",
                "synchronise the clocks, or an earlier write to a shared key may override a later one",
            ),
            Self::Congested => ("congested", "look for a saturated link"),
            Self::Degraded => ("degraded", "check this machine's CPU load and packet loss"),
            Self::PacketsRejected => {
                ("packets-rejected", "correct the sender's `join`, `cluster` or `key-file`")
            }
            Self::NotReady => (
                "not-ready",
                "fix any other problem first; `gossip wait` returns once the agent is ready",
            ),
        }
    }
}
