//! The `interface` setting, which selects the address to bind and advertise.

use std::net::SocketAddr;

use if_addrs::Interface;
use ipnet::IpNet;

use super::error::SettingsError;
use crate::util::net::NODE_PORT;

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
        return Some(NODE_PORT);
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
            bind in prop_oneof![4 => "(0\\.0\\.0\\.[01]|\\[::1?\\])(:[0-9]{0,5})?", 1 => ".{0,8}"],
        ) {
            let result = bind_address(&interface, &bind);
            let (is_wildcard, port) = match bind.parse::<SocketAddr>() {
                Ok(bind) => (bind.ip().is_unspecified(), bind.port()),
                Err(_) => (matches!(&*bind, "0.0.0.0" | "::" | "[::]"), NODE_PORT),
            };
            prop_assert_eq!(matches!(result, Err(SettingsError::InterfaceConflict)), !is_wildcard);

            let mut matching = if_addrs::get_if_addrs()?;
            matching.retain(|it| match interface.parse::<IpNet>() {
                Ok(subnet) => subnet.contains(&it.ip()),
                Err(_) => it.name == interface,
            });
            if let Ok(address) = result {
                prop_assert_eq!(address.port(), port);
                prop_assert!(matching.iter().any(|it| it.ip() == address.ip()));
            } else if is_wildcard {
                let ipv4 = matching.iter().filter(|it| it.ip().is_ipv4());
                prop_assert_ne!(ipv4.count(), 1, "the only IPv4 address was refused");
            }
        }
    }
}
