//! `--discover` and `--interface`, on hosts in network namespaces. The tests are skipped without root.

mod hosts;
mod interface;
mod lan;
mod stranger;

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::ops::Range;
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use procfs::process::Process;
use rustix::process::Signal;
use tokio::runtime::Runtime;

use crate::running::{Agent, TIMEOUT, outcome, wait_for, write_settings};
use lan::{Host, Lan};
use stranger::Stranger;

fn is_ready(agent: &Agent) -> bool {
    agent.get("/v1/info")["ready"] == true
}

fn until_ready(agent: &Agent) {
    wait_for("readiness", || is_ready(agent).then_some(()));
}

fn members(agent: &Agent) -> usize {
    agent.get("/v1/members?stale=true").as_array().unwrap().len()
}

/// Opens a socket at the address that a forged answer will name.
fn victim(host: &Host, address: SocketAddrV4) -> UdpSocket {
    let socket = host.enter(|| UdpSocket::bind(address).unwrap());
    socket.set_nonblocking(true).unwrap();
    socket
}

/// Waits until the agent has read every datagram, so that a flood does not overflow its receive buffer.
fn until_drained(process: &Process) {
    let is_drained = || process.udp().unwrap().iter().all(|socket| socket.rx_queue == 0);
    wait_for("an empty receive buffer", || is_drained().then_some(()));
}

#[test]
fn hosts_that_start_together_form_one_cluster_per_name() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = Vec::from_iter((1..=7).map(|number| lan.host(number)));
    // Neither this name nor the empty one fits in a DNS label.
    let name = format!("--cluster={}", "Zürich. ".repeat(40).trim());
    let five = Vec::from_iter(hosts[..5].iter().map(|host| host.agent(&[&name])));
    let two = Vec::from_iter(hosts[5..].iter().map(|host| host.agent(&[])));
    for cluster in [&five, &two] {
        for agent in cluster {
            until_ready(agent);
            agent.until("up", cluster.len() as u64);
            assert_eq!(members(agent), cluster.len());
            assert!(!agent.log().contains("another cluster"), "{}", agent.log());
        }
    }
    assert_eq!(five[2].address(), "10.0.0.3:7946");
}

#[test]
fn newcomers_are_ready_only_with_the_keys_of_the_existing_cluster() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = Vec::from_iter((1..=5).map(|number| lan.host(number)));
    let founder = hosts[0].agent(&[]);
    until_ready(&founder);
    assert_eq!(founder.run(&["kv", "set", "color", "blue"]).0, 0);
    let newcomers = Vec::from_iter(hosts[1..].iter().map(|host| host.agent(&[])));
    wait_for("readiness", || {
        let ready = Vec::from_iter(newcomers.iter().filter(|agent| is_ready(agent)));
        for agent in &ready {
            assert_eq!(agent.request("GET", "/v1/kv/color", "").status, 200);
        }
        (ready.len() == newcomers.len()).then_some(())
    });
}

#[test]
fn voter_that_discovers_its_cluster_is_ready_only_once_it_votes() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    let founder = hosts[0].agent(&[]);
    until_ready(&founder);
    let start = Instant::now();
    until_ready(&hosts[1].agent(&["--seat=0/3", "--lease-duration=4s"]));
    assert!(start.elapsed() >= Duration::from_secs(4));
}

#[test]
fn agents_with_different_encryption_keys_stay_apart() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2), lan.host(3)];
    let dir = tempfile::tempdir().unwrap();
    let with_key = |host: &Host, letter: &str| {
        let file = dir.path().join(letter);
        fs::write(&file, format!("{}A=", letter.repeat(42))).unwrap();
        host.agent(&["--key-file", file.to_str().unwrap()])
    };
    let founder = with_key(&hosts[0], "B");
    until_ready(&founder);
    let agents = [founder, with_key(&hosts[1], "C"), hosts[2].agent(&[])];
    for agent in &agents {
        agent.until_problem("seed-failed", "no answer in time");
        agent.until_logged("cannot join through these seeds");
    }
    assert_eq!(agents.each_ref().map(members), [1, 1, 1]);
    assert_eq!(agents.each_ref().map(is_ready), [true, false, false]);
}

#[test]
fn forged_answers_cause_bounded_traffic_for_a_bounded_time() {
    let Some(lan) = Lan::new(0) else { return };
    let [host, other] = [lan.host(1), lan.host(2)];
    let stranger = Stranger::new(&other, "eth0");
    let near = Vec::from_iter((1..=40).map(|port| SocketAddrV4::new([10, 0, 0, 2].into(), port)));
    let victims = Vec::from_iter(near.iter().map(|address| victim(&other, *address)));
    let agent = host.agent(&[]);
    let query = stranger.next_query();
    for (instance, address) in (0..).zip(near) {
        stranger.answer(&query, instance, address);
    }
    let contacted = || Vec::from_iter(victims.iter().filter(|it| it.peek(&mut [0]).is_ok()));
    wait_for("the joins", || contacted().pop());
    assert!(!is_ready(&agent));
    until_ready(&agent);
    // A search passes on one sample after each of its two queries.
    assert!((16..=32).contains(&contacted().len()));

    // A lone node retries its seeds several times between two searches.
    let drain = || victims.iter().filter(|it| it.recv(&mut [0]).is_ok()).count();
    let _ = [(); 3].map(|()| stranger.next_query());
    while drain() > 0 {}
    let _ = [(); 2].map(|()| stranger.next_query());
    assert_eq!(drain(), 0);
}

#[test]
fn answer_from_beyond_the_subnet_is_ignored() {
    let Some(lan) = Lan::new(0) else { return };
    let [host, router] = [lan.host(1), lan.host(2)];
    host.run("ip route add default via 10.0.0.2");
    router.run("ip address add 192.0.2.1/32 dev lo");
    let stranger = Stranger::new(&router, "eth0");
    let addresses = ["10.0.0.2:1", "192.0.2.1:1"].map(|text| text.parse().unwrap());
    let [near, far] = addresses.map(|address| victim(&router, address));
    let agent = host.agent(&[]);
    let query = stranger.next_query();
    stranger.answer(&query, 0, addresses[0]);
    stranger.answer(&query, 1, addresses[1]);
    until_ready(&agent);
    assert!(near.peek(&mut [0]).is_ok() && far.peek(&mut [0]).is_err());
}

#[test]
fn flood_takes_bounded_memory_and_does_not_end_discovery() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2), lan.host(3)];
    let stranger = Stranger::new(&hosts[2], "eth0");
    let first = hosts[0].agent(&[]);
    until_ready(&first);
    let process = Process::new(first.pid().as_raw_pid()).unwrap();
    let flood_and_measure_kib = |rounds: Range<u32>| {
        for round in rounds {
            stranger.flood(round);
            until_drained(&process);
        }
        process.status().unwrap().vmrss.unwrap()
    };
    // The cache reaches its limit every 50 rounds, and then evicts these records.
    let at_limit = flood_and_measure_kib(0..120);
    let growth = flood_and_measure_kib(120..360).saturating_sub(at_limit);
    assert!(growth < 8_192, "{growth} KiB");
    let _second = hosts[1].agent(&[]);
    first.until("up", 2);
}

#[test]
fn answers_that_fill_the_cache_do_not_outlast_their_search() {
    let Some(lan) = Lan::new(0) else { return };
    let [host, other] = [lan.host(1), lan.host(2)];
    let stranger = Stranger::new(&other, "eth0");
    let address = "10.0.0.2:1".parse().unwrap();
    let member = victim(&other, address);
    let agent = host.agent(&[]);
    let process = Process::new(agent.pid().as_raw_pid()).unwrap();
    // The cache cannot evict the records of a service during a search for it. These 11,000 exceed its limit.
    let beyond_the_subnet = Vec::from_iter((1..=20).map(|last| Ipv4Addr::new(192, 0, 2, last)));
    let query = stranger.next_query();
    for instance in 1..=500 {
        stranger.answer_with(&query, instance, 1, &beyond_the_subnet);
        // Waiting after each answer would take longer than the search.
        if instance % 50 == 0 {
            until_drained(&process);
        }
    }
    wait_for("a join", || {
        stranger.answer(&stranger.next_query(), 0, address);
        member.peek(&mut [0]).ok()
    });
}

#[test]
fn agent_without_a_lan_waits_and_joins_once_it_has_one() {
    let Some(lan) = Lan::new(0) else { return };
    let [early, other] = [Host::unconnected(), lan.host(2)];
    let first = early.agent(&[]);
    let second = other.agent(&[]);
    until_ready(&second);
    first.until_problem("discovery-failed", "no LAN interface is up for 0.0.0.0:7946");
    assert!(!is_ready(&first));
    assert_eq!(first.log().matches("no LAN interface is up").count(), 1);
    lan.attach(&early, 1);
    first.until("up", 2);
    first.until_healthy();
}

#[test]
fn search_without_the_port_or_the_group_is_a_problem_and_does_not_count() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    let holder = hosts[0].enter(|| UdpSocket::bind("0.0.0.0:5353").unwrap());
    let limit_groups = |count| {
        hosts[1].enter(|| fs::write("/proc/sys/net/ipv4/igmp_max_memberships", count).unwrap());
    };
    limit_groups("0");
    let agents = hosts.each_ref().map(|host| host.agent(&[]));
    agents[0].until_problem("discovery-failed", "cannot open UDP port 5353");
    agents[1].until_problem("discovery-failed", "cannot join the multicast group on eth0");
    assert!(!agents.iter().any(is_ready));
    drop(holder);
    limit_groups("20");
    for agent in &agents {
        agent.until("up", 2);
        agent.until_healthy();
    }
}

#[test]
fn search_that_a_firewall_drops_is_a_problem_and_does_not_count() {
    let Some(lan) = Lan::new(0) else { return };
    if let Err(error) = Command::new("nft").arg("--version").output() {
        return eprintln!("SKIPPED: nft: {error}");
    }
    let host = lan.host(1);
    host.run("nft add table ip wall");
    host.run("nft add chain ip wall out { type filter hook output priority 0 ; }");
    host.run("nft add rule ip wall out udp dport 5353 drop");
    let agent = host.agent(&[]);
    agent.until_problem("discovery-failed", "firewall");
    assert!(!is_ready(&agent));
    host.run("nft delete table ip wall");
    agent.until_healthy();
}

#[test]
fn agents_with_a_copied_data_directory_find_each_other() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let start = |n: usize| hosts[n].agent(&["--data-dir", dirs[n].path().to_str().unwrap()]);
    let original = start(0);
    until_ready(&original);
    fs::copy(dirs[0].path().join("snapshot"), dirs[1].path().join("snapshot")).unwrap();
    let copy = start(1);
    original.until("up", 2);
    copy.until("up", 2);
}

#[test]
fn clusters_that_formed_apart_merge_despite_a_reload_of_the_seeds() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    lan.plug(2, false);
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "join = [\"10.0.0.9\"]");
    // Two agents on each side, so that no node is alone.
    let start = |host: &Host, bind: &str| {
        let mut command = host.command(&["--discover", "--config", &file, "--bind", bind]);
        Agent::spawn(tempfile::tempdir().unwrap().into(), "a", &mut command)
    };
    let sides = hosts.each_ref().map(|host| ["0.0.0.0:1", "0.0.0.0:2"].map(|it| start(host, it)));
    write_settings(dir.path(), "");
    for agent in sides.as_flattened() {
        agent.until("up", 2);
        assert!(agent.reload().contains("seeds set to"));
    }
    sides.as_flattened().iter().for_each(until_ready);
    lan.plug(2, true);
    sides[0][0].until("up", 4);
}

#[test]
fn agent_says_goodbye_and_rejoins_from_a_new_address() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2), lan.host(3), lan.host(4)];
    let stranger = Stranger::new(&hosts[3], "eth0");
    let dir = tempfile::tempdir().unwrap();
    let data = ["--data-dir", dir.path().to_str().unwrap()];
    let mut first = hosts[0].agent(&data);
    assert!(stranger.next_ttl() > 0);
    first.signal(Signal::TERM);
    assert!(first.wait().success());
    while stranger.next_ttl() > 0 {}
    let [moved, other] = [hosts[1].agent(&data), hosts[2].agent(&[])];
    other.until("up", 2);
    assert_eq!(moved.address(), "10.0.0.2:7946");
}

#[test]
fn daemon_ends_with_its_node() {
    let Some(lan) = Lan::new(0) else { return };
    let host = lan.host(1);
    let has_socket = || host.run("ss --udp --all --numeric").contains(":5353");
    host.enter(|| {
        Runtime::new().unwrap().block_on(async {
            let node = gossip_tokio::bind("0.0.0.0:0").insecure().discover().start().await.unwrap();
            node.ready(TIMEOUT).await.unwrap();
            assert!(has_socket());
            node.shutdown().await;
        });
    });
    wait_for("the daemon's end", || (!has_socket()).then_some(()));
}

#[test]
fn default_directory_follows_discovery_and_knows_its_own_address() {
    let Some(lan) = Lan::new(0) else { return };
    let host = lan.host(1);
    let home = tempfile::tempdir().unwrap();
    let command = |options: &[&str]| {
        let mut command = host.command(&["--bind", "0.0.0.0:7946"]);
        command.args(options).env_remove("GOSSIP_EPHEMERAL").env("HOME", home.path());
        command
    };
    let dir = Rc::new(tempfile::tempdir().unwrap());
    drop(Agent::spawn(dir, "a", &mut command(&["--discover"])));
    for (option, status) in [("--discover", 0), ("--join=10.0.0.1", 0), ("--join=10.0.0.2", 2)] {
        let (code, text) = outcome(&mut command(&["--check", option]));
        assert_eq!(code, status, "{option}: {text}");
    }
}
