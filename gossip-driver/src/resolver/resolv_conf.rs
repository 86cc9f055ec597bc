//! The system's name servers, from `resolv.conf(5)`.
//!
//! The parser of the `domain` crate stops at the first line that it does not understand. glibc skips such lines, and
//! so does `resolv-conf`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use domain::resolv::stub::conf::{ResolvConf, ServerConf, Transport};
use resolv_conf::{Config, ScopedIp};

const PORT: u16 = 53;

/// glibc's limit for the option `timeout`, in seconds.
const MAX_TIMEOUT: u32 = 30;

/// Reads the system's configuration. A file that cannot be read counts as empty.
pub(super) fn read() -> ResolvConf {
    let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
    parse(&file, &std::env::var("RES_OPTIONS").unwrap_or_default())
}

/// Parses a file and the options that override its own. Without a name server it is the one on this machine.
fn parse(file: &[u8], overrides: &str) -> ResolvConf {
    let text = format!("{}\noptions {overrides}", String::from_utf8_lossy(file));
    let (system, _skipped) = Config::parse_with_errors(text.as_bytes());
    let mut servers = Vec::from_iter(system.nameservers.iter().filter_map(server_address));
    if servers.is_empty() {
        servers.push((Ipv4Addr::LOCALHOST, PORT).into());
    }
    let mut conf = ResolvConf::new();
    conf.servers.extend(servers.into_iter().map(|to| ServerConf::new(to, Transport::UdpTcp)));
    conf.options.timeout = Duration::from_secs(system.timeout.clamp(1, MAX_TIMEOUT).into());
    conf.options.use_vc = system.use_vc;
    conf
}

fn server_address(server: &ScopedIp) -> Option<SocketAddr> {
    match server {
        // Only a link-local address needs its scope, whose interface the system resolver looks up.
        ScopedIp::V6(ip, _) if ip.is_unicast_link_local() => {
            (server.to_string(), PORT).to_socket_addrs().ok()?.next()
        }
        _ => Some((IpAddr::from(server), PORT).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(file: &[u8]) -> Vec<String> {
        parse(file, "").servers.iter().map(|server| server.addr.to_string()).collect()
    }

    #[test]
    fn odd_lines_hide_no_name_server() {
        for line in [
            &b"  # indented"[..],
            b"# B\xfcro",
            b"; nameserver 127.0.0.9",
            b"domain a.test b.test # two",
            b"search a..test",
            b"lookup file bind",
            b"options timeout:2,attempts:3 ndots:x",
            b"nameserver",
            b"nameserver localhost",
            b"nameserver fe80::1%absent0",
        ] {
            let file = [line, b"\nnameserver 127.0.0.53 # first\nnameserver\t::1\r\n"].concat();
            assert_eq!(servers(&file), ["127.0.0.53:53", "[::1]:53"], "{}", line.escape_ascii());
        }
    }

    #[test]
    fn addresses_are_read_as_by_glibc() {
        assert_eq!(servers(b""), ["127.0.0.1:53"]);
        assert_eq!(servers(b"nameserver ::1%absent0"), ["[::1]:53"]);
        #[cfg(target_os = "linux")]
        assert_eq!(servers(b"nameserver fe80::1%lo"), ["[fe80::1%1]:53"]);
    }

    #[test]
    fn options_set_the_timeout() {
        for (file, overrides, seconds) in [
            ("", "", 5),
            ("options timeout:2 attempts:3", "", 2),
            ("options rotate timeout:0", "", 1),
            ("options timeout:600", "", 30),
            ("options timeout:2", "timeout:3", 3),
        ] {
            assert_eq!(parse(file.as_bytes(), overrides).options.timeout.as_secs(), seconds);
        }
        assert!(parse(b"options use-vc", "").options.use_vc && !parse(b"", "").options.use_vc);
    }
}
