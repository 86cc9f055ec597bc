//! Hosts that the system resolver would parse as an unintended IPv4 address.

use std::net::Ipv4Addr;

/// A numeric host that the system resolver would misread, because it accepts every `inet_aton(3)` format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum AmbiguousHost {
    /// The host is a small number such as `7946`, which would be read as 0.0.31.10.
    #[error("{0} is a port, not a host: write HOST:{0}")]
    Port(u16),
    /// A leading zero would make a part octal, as in `192.168.001.010`. The field holds the decimal interpretation.
    #[error("a number with a leading zero is read as octal: write {0}")]
    Octal(Ipv4Addr),
    /// A part is missing, as in `192.168.1`, which would be read as 192.168.0.1.
    #[error("incomplete IPv4 address: write all four parts, as in 192.168.1.10")]
    Incomplete,
}

impl AmbiguousHost {
    /// Checks a `host` or `host:port` before it is resolved.
    ///
    /// Host names are accepted, as are numeric forms with only one plausible meaning: `0`, `127.1`, `127.000.000.001`,
    /// and an address written as a single 32-bit or hexadecimal number.
    ///
    /// # Errors
    ///
    /// Returns the reason if the host is ambiguous.
    pub fn check(address: &str) -> Result<(), Self> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let Some(parts) = host.split('.').map(decimal).collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let is_octal =
            host.split('.').zip(&parts).any(|(text, part)| text.starts_with('0') && *part > 7);
        match parts[..] {
            [a, b, c, d] if is_octal => match [a, b, c, d].map(u8::try_from) {
                [Ok(a), Ok(b), Ok(c), Ok(d)] => Err(Self::Octal(Ipv4Addr::new(a, b, c, d))),
                // The author meant octal, as in 0300.0250.0.1.
                _ => Ok(()),
            },
            [0] | [0, 0, 0] | [0x0100_0000..=u32::MAX] | [_, _, _, _, ..] => Ok(()),
            // The notation `network.host` of class A.
            [0..128, 0..256] if !is_octal => Ok(()),
            [number] => Err(u16::try_from(number).map_or(Self::Incomplete, Self::Port)),
            // No address begins like this, so it is a name.
            [256..=u32::MAX, ..] => Ok(()),
            _ => Err(Self::Incomplete),
        }
    }
}

fn decimal(text: &str) -> Option<u32> {
    if text.starts_with('+') { None } else { text.parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misread_numbers_are_refused_with_advice() {
        for (address, advice) in [
            ("7946", "write HOST:7946"),
            ("7946:7946", "write HOST:7946"),
            ("192.168.001.010", "write 192.168.1.10"),
            ("192.168.001.009:1", "write 192.168.1.9"),
            ("010.0.0.1", "write 10.0.0.1"),
            ("192.168.1", "four parts"),
            ("10.0.5:7946", "four parts"),
            ("192.168", "four parts"),
            ("192.168.110", "four parts"),
            ("10.7946", "four parts"),
            ("127.010", "four parts"),
            ("79460", "four parts"),
        ] {
            let error = AmbiguousHost::check(address).expect_err(address).to_string();
            assert!(error.contains(advice), "{address}: {error}");
        }
    }

    #[test]
    fn names_and_unambiguous_numbers_pass() {
        let short = ["0", "0:7946", "0.0", "0.0.0", "127.1", "10.1:7946", "127.000.000.001"];
        let whole = ["10.0.0.1", "10.0.0.1:010", "2130706433", "0x7f000001", "0300.0250.0.1"];
        let names = ["web.1", "123456789012", "1.2.3.4.5", "2024.1", "10.0.0.010.example.org", ""];
        let ipv6 = ["::1", "1::1", "[::1]:7946", "2001:0:0:0:0:0:0:1"];
        for address in [&short[..], &whole, &names, &ipv6].concat() {
            assert_eq!(AmbiguousHost::check(address), Ok(()), "{address}");
        }
    }
}
