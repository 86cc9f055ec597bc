//! SRV records, in which a domain lists the hosts and ports of a service (RFC 2782).

use std::panic::resume_unwind;
use std::{io, thread};

use domain::base::iana::Rcode;
use domain::base::{Name, Rtype, ToName};
use domain::rdata::Srv;
use domain::resolv::StubResolver;
use domain::resolv::stub::conf::ResolvConf;

use super::resolv_conf;

/// Returns a service's hosts as `host:port`. Blocks until a name server responds or all have failed.
pub(super) fn lookup_hosts(service: &str) -> io::Result<Vec<String>> {
    query_servers(resolv_conf::read(), service)
}

/// Asks one server after the other, because one that refuses says nothing about the service.
fn query_servers(system: ResolvConf, service: &str) -> io::Result<Vec<String>> {
    let mut kind = io::ErrorKind::Other;
    let mut failures = Vec::new();
    for server in &system.servers {
        let one = ResolvConf { servers: vec![server.clone()], ..system.clone() };
        let error = match outside_runtime(|| query_server(one, service)) {
            Ok(hosts) => return Ok(hosts),
            Err(error) => error,
        };
        kind = error.kind();
        failures.push(format!("name server {}: {error}", server.addr));
        if kind == io::ErrorKind::NotFound {
            break;
        }
    }
    Err(io::Error::new(kind, failures.join("; ")))
}

/// Runs a query on its own thread and waits for it. The stub resolver blocks on a tokio runtime, which panics inside
/// another runtime, where lookups run while the clock is paused.
fn outside_runtime<T: Send>(query: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().name("gossip-srv".into()).spawn_scoped(scope, query)?;
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn query_server(servers: ResolvConf, service: &str) -> io::Result<Vec<String>> {
    let name = Name::vec_from_str(service).map_err(io::Error::other)?;
    let answer = StubResolver::run_with_conf(servers, |resolver| async move {
        resolver.query((name, Rtype::SRV)).await
    });
    let answer = answer.map_err(|error| match error.kind() {
        io::ErrorKind::TimedOut => io::Error::new(error.kind(), "the lookup timed out"),
        _ => error,
    })?;
    let code = answer.header().rcode();
    if ![Rcode::NOERROR, Rcode::NXDOMAIN].contains(&code) {
        return Err(io::Error::other(format!("the lookup failed with {code}")));
    }
    let records = answer.answer().map_err(io::Error::other)?.limit_to_in::<Srv<_>>().flatten();
    // The trailing dot keeps the resolver from trying its search domains.
    let hosts: Vec<_> = records
        .map(|record| format!("{}:{}", record.data().target().fmt_with_dot(), record.data().port()))
        .collect();
    if hosts.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no SRV records"));
    }
    Ok(hosts)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::time::Duration;

    use domain::base::{Message, MessageBuilder};
    use domain::resolv::stub::conf::{ServerConf, Transport};

    use super::*;

    /// Starts a name server that answers one question with this code and these hosts.
    fn server(code: Rcode, hosts: &'static [(&str, u16)]) -> ServerConf {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        thread::spawn(move || {
            let mut question = [0; 512];
            let (len, client) = server.recv_from(&mut question).unwrap();
            let question = Message::from_octets(&question[..len]).unwrap();
            let name = question.sole_question().unwrap().into_qname();
            let answer = MessageBuilder::new_vec().start_answer(&question, code);
            let mut answer = answer.unwrap();
            for (host, port) in hosts {
                let host = Name::vec_from_str(host).unwrap();
                answer.push((&name, 1, Srv::new(0, 0, *port, host))).unwrap();
            }
            server.send_to(&answer.finish(), client).unwrap();
        });
        ServerConf::new(address, Transport::UdpTcp)
    }

    fn learned(servers: Vec<ServerConf>) -> io::Result<Vec<String>> {
        let mut system = ResolvConf::new();
        system.servers = servers;
        query_servers(system, "_gossip._udp.example.org")
    }

    #[test]
    fn records_name_hosts_and_ports() {
        let hosts = &[("one.example.org", 7946), ("two.example.org", 1)];
        let learned = learned(vec![server(Rcode::SERVFAIL, &[]), server(Rcode::NOERROR, hosts)]);
        assert_eq!(learned.unwrap(), ["one.example.org.:7946", "two.example.org.:1"]);
    }

    #[test]
    fn lookup_works_inside_a_runtime() {
        let servers = vec![server(Rcode::NOERROR, &[("one.example.org", 7946)])];
        // This only provides a tokio runtime. Its own resolver has no servers.
        let hosts = StubResolver::run_with_conf(ResolvConf::new(), |_| async { learned(servers) });
        assert_eq!(hosts.unwrap(), ["one.example.org.:7946"]);
    }

    #[test]
    fn missing_service_is_not_found() {
        let missing = learned(vec![server(Rcode::NXDOMAIN, &[])]).unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn error_names_each_server() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let silent = ServerConf::new(socket.local_addr().unwrap(), Transport::UdpTcp);
        let mut system = ResolvConf::new();
        (system.servers, system.options.timeout) = (vec![silent.clone()], Duration::from_millis(1));
        let error = query_servers(system, "_gossip._udp.example.org").unwrap_err();
        assert_eq!(error.to_string(), format!("name server {}: the lookup timed out", silent.addr));

        let servers = vec![server(Rcode::REFUSED, &[]), server(Rcode::SERVFAIL, &[])];
        let expected = format!(
            "name server {}: the lookup failed with REFUSED; name server {}: the lookup failed with SERVFAIL",
            servers[0].addr, servers[1].addr
        );
        assert_eq!(learned(servers).unwrap_err().to_string(), expected);
    }
}
