//! Hosts that the system resolver would parse as an unintended IPv4 address.

use std::net::Ipv4Addr;

/// The length of a container's default host name, which is hexadecimal and so may consist of digits alone.
const CONTAINER_ID_LEN: usize = 12;

/// A numeric host that the system resolver would misread, because it accepts every `inet_aton(3)` format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum AmbiguousHost {
    /// The host is a small number such as `7946`, which would be read as 0.0.31.10.
    #[error("{0} is a port, not a host: write HOST:{0}")]
    Port(u16),
    /// A part is missing, too large or has a leading zero. `192.168.1` would be read as 192.168.0.1, and `010` as
    /// octal.
    #[error(
        "invalid IPv4 address: write four parts from 0 to 255 without leading zeros, as in 192.168.1.10"
    )]
    InvalidIpv4,
}

impl AmbiguousHost {
    /// Checks a `host` or `host:port` before it is resolved.
    ///
    /// A host of digits and dots must be an IPv4 address in standard notation, `0`, `127.1` or a container id.
    ///
    /// # Errors
    ///
    /// Returns the reason if the host is ambiguous.
    pub fn check(address: &str) -> Result<(), Self> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let is_name = host.is_empty()
            || host.contains(|c: char| !c.is_ascii_digit() && c != '.')
            || (host.len() == CONTAINER_ID_LEN && !host.contains('.'));
        if is_name || matches!(host, "0" | "127.1") || host.parse::<Ipv4Addr>().is_ok() {
            return Ok(());
        }
        Err(host.parse().map_or(Self::InvalidIpv4, Self::Port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misread_numbers_are_refused_with_advice() {
        for (address, advice) in [
            ("7946", "write HOST:7946"),
            ("7946:7946", "write HOST:7946"),
            ("192.168.001.010", "leading zeros"),
            ("192.168.001.009:1", "leading zeros"),
            ("010.0.0.1", "leading zeros"),
            ("192.168.1.300", "from 0 to 255"),
            ("192.168.1", "four parts"),
            ("10.0.5:7946", "four parts"),
            ("192.168", "four parts"),
            ("192.168.110", "four parts"),
            ("10.7946", "four parts"),
            ("127.010", "four parts"),
            ("79460", "four parts"),
            ("2130706433", "four parts"),
        ] {
            let error = AmbiguousHost::check(address).expect_err(address).to_string();
            assert!(error.contains(advice), "{address}: {error}");
        }
    }

    #[test]
    fn names_and_unambiguous_numbers_pass() {
        let numbers = ["0", "0:7946", "127.1", "10.0.0.1", "10.0.0.1:010"];
        let names = ["web.1", "123456789012", "10.0.0.010.example.org", ""];
        let ipv6 = ["::1", "1::1", "[::1]:7946", "2001:0:0:0:0:0:0:1"];
        for address in [&numbers[..], &names, &ipv6].concat() {
            assert_eq!(AmbiguousHost::check(address), Ok(()), "{address}");
        }
    }
}
