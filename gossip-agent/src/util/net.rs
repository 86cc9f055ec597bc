//! Parsing and resolution of network addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};

use gossip_tokio::error::AmbiguousHost;
use tokio::net::lookup_host;

/// The default port of a node.
pub(crate) const NODE_PORT: u16 = 7946;

/// Returns a node's address as `HOST:PORT`, in the same text for its usual spellings. It resolves no name.
pub(crate) fn with_node_port(address: &str) -> String {
    if let Ok(address) = address.parse::<SocketAddr>() {
        return address.to_string();
    }
    if let Ok(ip) = address.trim_matches(['[', ']']).parse() {
        return SocketAddr::new(ip, NODE_PORT).to_string();
    }
    let split = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = split.unwrap_or((address, NODE_PORT));
    format!("{}:{port}", host.to_ascii_lowercase())
}

/// Resolves an address, using the default port if it has none.
pub(crate) async fn resolve(address: &str, default_port: u16) -> io::Result<Vec<SocketAddr>> {
    if address.parse::<u16>().is_ok() {
        // The system would parse the number as an IP address.
        return Err(io::Error::other("the address has no host: use 127.0.0.1:PORT"));
    }
    AmbiguousHost::check(address).map_err(io::Error::other)?;
    let is_host = !address.contains(':') || address.parse::<IpAddr>().is_ok();
    let found = if is_host {
        lookup_host((address, default_port)).await?.collect()
    } else {
        lookup_host(address).await?.collect()
    };
    Ok(found)
}

/// Returns whether a host, with or without a port, is this machine.
pub(crate) fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default();
    name.eq_ignore_ascii_case("localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn numbers_are_not_misread() {
        for (address, advice) in
            [("7980", "has no host"), ("127.0.0.010:1", "leading zeros"), ("127.0.5", "four parts")]
        {
            let error = resolve(address, 7980).await.unwrap_err().to_string();
            assert!(error.contains(advice), "{error}");
        }
        assert_eq!(resolve("127.1", 1).await.unwrap(), [([127, 0, 0, 1], 1).into()]);
    }

    #[test]
    fn loopback_hosts_are_recognized() {
        for host in ["localhost", "LocalHost:80", "127.0.0.1:7980", "127.8.0.1", "[::1]:80"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["", "evil.example:7980", "127.0.0.1.evil.example", "10.0.0.1", "[::2]:80"] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
