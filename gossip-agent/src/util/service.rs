//! The service addresses that members publish in their tags.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use gossip_tokio::Status;

/// Returns whether a member should receive traffic. A suspect is probably healthy, and a leaving member is about to
/// stop.
pub(crate) fn is_serving(status: Status) -> bool {
    matches!(status, Status::Up | Status::Suspect)
}

/// Parses a tag value as a service address. A bare port or an unspecified IP, as in `0.0.0.0:8080`, uses the member's
/// IP.
pub(crate) fn address(value: &str, member: IpAddr) -> Option<SocketAddr> {
    let at_member = |port| SocketAddr::new(member, port);
    if let Ok(port) = value.parse::<NonZeroU16>() {
        return Some(at_member(port.get()));
    }
    let address: SocketAddr = value.parse().ok()?;
    Some(if address.ip().is_unspecified() { at_member(address.port()) } else { address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_name_addresses_or_ports() {
        let found = |tag| address(tag, [10, 0, 0, 1].into()).map(|it| it.to_string());
        for tag in ["80", "0.0.0.0:80", "[::]:80", "10.0.0.1:80"] {
            assert_eq!(found(tag).as_deref(), Some("10.0.0.1:80"), "{tag}");
        }
        assert_eq!(found("10.0.0.2:80").as_deref(), Some("10.0.0.2:80"));
        assert!(["", "0", "web", "web:80", "70000"].iter().all(|tag| found(tag).is_none()));
    }
}
