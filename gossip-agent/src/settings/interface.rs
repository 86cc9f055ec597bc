//! The `interface` setting, which selects the address to bind and advertise.

use std::net::SocketAddr;

use if_addrs::Interface;
use ipnet::IpNet;

use super::cluster::PORT;
use super::error::SettingsError;

/// Replaces the wildcard in `bind` with the only address that an interface name or a subnet selects.
pub(super) fn bind_address(interface: &str, bind: &str) -> Result<SocketAddr, SettingsError> {
    let port = wildcard_port(bind).ok_or(SettingsError::InterfaceConflict)?;
    let subnet = interface.parse::<IpNet>();
    let mut host = if_addrs::get_if_addrs().unwrap_or_default();
    // A link-local IPv6 address cannot be advertised.
    host.retain(|it| it.ip().is_ipv4() || !it.is_link_local());
    let mut found = host.clone();
    found.retain(|it| {
        it.name == interface || subnet.as_ref().is_ok_and(|net| net.contains(&it.ip()))
    });
    // A name selects IPv4 if it can, like the default `bind`.
    if found.iter().any(|it| it.ip().is_ipv4()) {
        found.retain(|it| it.ip().is_ipv4());
    }
    match &found[..] {
        [only] => Ok(SocketAddr::new(only.ip(), port)),
        [] => Err(SettingsError::NoInterface(interface.into(), list(&host))),
        _ => Err(SettingsError::SeveralAddresses(list(&found))),
    }
}

/// Returns the port of an address such as `0.0.0.0:7000` or `[::]`.
fn wildcard_port(bind: &str) -> Option<u16> {
    if ["0.0.0.0", "::", "[::]"].contains(&bind) {
        return Some(PORT);
    }
    let bind: SocketAddr = bind.parse().ok()?;
    bind.ip().is_unspecified().then_some(bind.port())
}

fn list(interfaces: &[Interface]) -> String {
    Vec::from_iter(interfaces.iter().map(|it| format!("{} ({})", it.ip(), it.name))).join(", ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_setting_is_refused_or_selects_a_matching_address(
            interface in prop_oneof!["lo0?", "127\\.0\\.0\\.[0-2]/[0-9]{1,2}", "::1?/[0-9]{1,3}", ".{0,8}"],
            bind in prop_oneof!["(0\\.0\\.0\\.[01]|\\[::1?\\])(:[0-9]{0,5})?", ".{0,8}"],
        ) {
            let Ok(address) = bind_address(&interface, &bind) else { return Ok(()) };
            let port = bind.parse().map_or(PORT, |bind: SocketAddr| bind.port());
            prop_assert_eq!(address.port(), port);
            let is_match = |it: &Interface| match interface.parse::<IpNet>() {
                Ok(subnet) => subnet.contains(&it.ip()),
                Err(_) => it.name == interface,
            };
            let host = if_addrs::get_if_addrs()?;
            prop_assert!(host.iter().any(|it| it.ip() == address.ip() && is_match(it)));
        }
    }
}
