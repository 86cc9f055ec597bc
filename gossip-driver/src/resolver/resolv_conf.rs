//! The system's name servers, from `resolv.conf(5)`.
//!
//! The parser of the `domain` crate stops at the first line that it does not understand. glibc skips such lines, and
//! so does this one.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

use domain::resolv::stub::conf::{ResolvConf, ResolvOptions, ServerConf, Transport};

const PORT: u16 = 53;

/// glibc's limit for the option `timeout`, in seconds.
const MAX_TIMEOUT: u64 = 30;

/// Reads the system's configuration. A file that cannot be read counts as empty.
pub(super) fn read() -> ResolvConf {
    let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
    parse(&file, &std::env::var("RES_OPTIONS").unwrap_or_default())
}

/// Parses a file and the options that override its own. Without a name server it is the one on this machine.
fn parse(file: &[u8], overrides: &str) -> ResolvConf {
    let mut conf = ResolvConf::new();
    let mut servers = Vec::new();
    for line in String::from_utf8_lossy(file).lines() {
        let mut words = line.split_ascii_whitespace();
        match words.next() {
            Some("nameserver") => servers.extend(words.next().and_then(server_address)),
            Some("options") => words.for_each(|option| set_option(&mut conf.options, option)),
            _ => {}
        }
    }
    overrides.split_ascii_whitespace().for_each(|option| set_option(&mut conf.options, option));
    if servers.is_empty() {
        servers.push((Ipv4Addr::LOCALHOST, PORT).into());
    }
    conf.servers.extend(servers.into_iter().map(|to| ServerConf::new(to, Transport::UdpTcp)));
    conf
}

fn server_address(word: &str) -> Option<SocketAddr> {
    // Only a link-local address needs its scope, so a wrong one does no harm to others.
    let unscoped = word.split_once('%').and_then(|(ip, _)| ip.parse::<Ipv6Addr>().ok());
    match unscoped.filter(|ip| !ip.is_unicast_link_local()) {
        Some(ip) => Some((ip, PORT).into()),
        // A host name would need a name server itself.
        None if !word.contains(':') && !word.starts_with(|c: char| c.is_ascii_digit()) => None,
        None => (word, PORT).to_socket_addrs().ok()?.next(),
    }
}

/// Applies an option that matters to an SRV query. As in glibc, the rest of its word is ignored.
fn set_option(options: &mut ResolvOptions, word: &str) {
    if let Some(value) = word.strip_prefix("timeout:") {
        let digits = value.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        options.timeout = Duration::from_secs(digits.parse().unwrap_or(0).clamp(1, MAX_TIMEOUT));
    }
    options.use_vc |= word.starts_with("use-vc");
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
    fn options_are_read_as_by_glibc() {
        for (file, overrides, seconds) in [
            ("", "", 5),
            ("options timeout:2,attempts:3", "", 2),
            ("options rotate timeout:0", "", 1),
            ("options timeout:600", "", 30),
            ("options timeout:2", "timeout:3", 3),
        ] {
            assert_eq!(parse(file.as_bytes(), overrides).options.timeout.as_secs(), seconds);
        }
        assert!(parse(b"options use-vc", "").options.use_vc && !parse(b"", "").options.use_vc);
    }
}
