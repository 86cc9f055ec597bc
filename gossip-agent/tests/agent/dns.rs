//! Names and targets that lead to live members.

use std::io::{Read, Write};
use std::net::{IpAddr, TcpStream, UdpSocket};

use domain::base::iana::Rcode;
use domain::base::{Message, MessageBuilder, Name, Rtype};
use domain::rdata::A;
use rustix::process::Signal;
use serde_json::json;

use crate::running::{Agent, TIMEOUT, dns_name, host, wait_for};

fn question(name: &str) -> Vec<u8> {
    let mut question = MessageBuilder::new_vec().question();
    question.push((Name::vec_from_str(name).unwrap(), Rtype::A)).unwrap();
    question.finish()
}

/// Returns the code and the addresses of an answer.
fn read(answer: Vec<u8>) -> (Rcode, Vec<IpAddr>) {
    let answer = Message::from_octets(answer).unwrap();
    let records = answer.answer().unwrap().limit_to_in::<A>();
    let addresses = records.map(|record| record.unwrap().data().addr().into());
    (answer.header().rcode(), addresses.collect())
}

pub(crate) fn ask_by_udp(server: &str, name: &str) -> (Rcode, Vec<IpAddr>) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.send_to(&question(name), server).unwrap();
    let mut answer = vec![0; 512];
    let len = socket.recv(&mut answer).unwrap();
    read(answer[..len].into())
}

fn ask_by_tcp(server: &str, name: &str) -> (Rcode, Vec<IpAddr>) {
    let mut stream = TcpStream::connect(server).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let question = question(name);
    stream.write_all(&(question.len() as u16).to_be_bytes()).unwrap();
    stream.write_all(&question).unwrap();
    let mut len = [0; 2];
    stream.read_exact(&mut len).unwrap();
    let mut answer = vec![0; u16::from_be_bytes(len).into()];
    stream.read_exact(&mut answer).unwrap();
    read(answer)
}

fn dns_address(agent: &Agent) -> String {
    wait_for("the line in the log", || {
        let log = agent.log();
        let (_, address) = log.split_once("DNS server is listening on ")?;
        Some(address.split_once('\n')?.0.to_owned())
    })
}

#[test]
fn dns_names_and_scrape_targets_list_live_members() {
    let first = Agent::start("first", &["--dns", "127.0.0.1:0", "--tag", "metrics=9100,zone=a"]);
    let server = dns_address(&first);
    let arguments = ["--join", &first.address(), "--tag", "metrics=10.0.0.2:9100"];
    let second = Agent::start("second", &arguments);
    first.until("up", 2);

    let name = &dns_name("second.member");
    let found = (Rcode::NOERROR, vec![host()]);
    wait_for("the name", || (ask_by_udp(&server, name) == found).then_some(()));
    assert_eq!(ask_by_tcp(&server, name), found);
    let targets = || {
        let groups = first.get("/v1/targets?tag=metrics");
        let groups = groups.as_array().unwrap().iter();
        let mut targets: Vec<_> = groups.map(|group| group["targets"][0].clone()).collect();
        targets.sort_by_key(ToString::to_string);
        targets
    };
    let own_target = format!("{}:9100", host());
    assert_eq!(targets(), ["10.0.0.2:9100", &own_target]);
    assert_eq!(first.get("/v1/targets?tag=none"), json!([]));
    let all = first.get("/v1/targets");
    let own = all.as_array().unwrap().iter().find(|group| group["targets"][0] == first.address());
    assert_eq!(own.unwrap()["labels"]["__meta_gossip_tag_zone"], "a");

    let change = r#"{"set":{"zone":"b"}}"#;
    assert_eq!(first.request("PATCH", "/v1/tags", change).status, 200);
    let name = &dns_name("b.zone.tag");
    wait_for("the own tag", || (ask_by_udp(&server, name) == found).then_some(()));

    second.signal(Signal::KILL);
    first.until("dead", 1);
    let gone = (Rcode::NXDOMAIN, Vec::new());
    let name = &dns_name("second.member");
    wait_for("the end of the name", || (ask_by_udp(&server, name) == gone).then_some(()));
    assert_eq!(targets(), [own_target]);
}

#[test]
fn agent_returns_no_nxdomain_until_it_has_joined() {
    let seed = Agent::start("seed", &[]);
    let address = seed.address();
    seed.signal(Signal::STOP);
    let agent = Agent::start("new", &["--dns", "127.0.0.1:0", "--join", &address]);
    let server = dns_address(&agent);
    let code = |member: &str| ask_by_udp(&server, &dns_name(&format!("{member}.member"))).0;
    let next_code = |member| {
        wait_for("an answer", || Some(code(member)).filter(|code| *code != Rcode::SERVFAIL))
    };
    assert_eq!(next_code("new"), Rcode::NOERROR);
    let uptime = agent.get("/v1/info")["uptime_s"].as_f64().unwrap();
    assert!(uptime > 2.5, "the first join attempt is over: {uptime}");
    assert_eq!(code("seed"), Rcode::SERVFAIL);

    seed.signal(Signal::CONT);
    assert_eq!(next_code("nobody"), Rcode::NXDOMAIN);
    assert_eq!(code("seed"), Rcode::NOERROR);

    seed.signal(Signal::KILL);
    agent.until("dead", 1);
    assert_eq!([code("new"), code("nobody")], [Rcode::NOERROR, Rcode::NXDOMAIN]);
}

#[test]
fn silent_seed_does_not_delay_the_answers() {
    let (seed, silent) = (Agent::start("seed", &[]), UdpSocket::bind("127.0.0.1:0").unwrap());
    let seeds = format!("{},{}", seed.address(), silent.local_addr().unwrap());
    let settings = ["--dns", "127.0.0.1:0", "--join", &seeds, "--profile", "wan"];
    let agent = Agent::start("new", &settings);
    let server = dns_address(&agent);
    let code = || ask_by_udp(&server, &dns_name("seed.member")).0;
    wait_for("an answer", || (code() == Rcode::NOERROR).then_some(()));
    assert_eq!(agent.get("/v1/info")["settled"], false, "the join still waits for the other seed");
}

#[test]
fn agent_without_seeds_answers_at_once() {
    let agent = Agent::start("only", &["--dns", "127.0.0.1:0"]);
    let server = dns_address(&agent);
    assert_eq!(ask_by_udp(&server, &dns_name("only.member")).0, Rcode::NOERROR);
    assert_eq!(ask_by_udp(&server, &dns_name("nobody.member")).0, Rcode::NXDOMAIN);
}
