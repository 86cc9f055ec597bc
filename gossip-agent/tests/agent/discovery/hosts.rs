//! Discovery on hosts with container bridges, host addresses and changing addresses.

use std::rc::Rc;

use super::lan::{Host, Lan};
use super::{is_ready, until_ready};
use crate::running::{Agent, wait_for};

/// Adds an interface that leads to no other host.
fn add_bridge(host: &Host, name: &str, address: &str) {
    host.run(&format!("ip link add {name} up type veth peer name {}", name.to_uppercase()));
    host.run(&format!("ip link set {} up", name.to_uppercase()));
    host.run(&format!("ip address add {address} dev {name}"));
}

fn agent_at(host: &Host, bind: &str) -> Agent {
    let mut command = host.command(&["--discover", "--bind", bind]);
    Agent::spawn(Rc::new(tempfile::tempdir().unwrap()), "a", &mut command)
}

/// Waits until each agent is ready, and lists all of them as up at addresses with a prefix.
fn until_formed(agents: &[Agent], prefix: &str) {
    for agent in agents {
        wait_for("the cluster", || {
            let members = agent.get("/v1/members");
            let up = members.as_array()?.iter().filter(|member| member["status"] == "up");
            let addresses = up.filter_map(|member| member["address"].as_str());
            (addresses.filter(|it| it.starts_with(prefix)).count() == agents.len()).then_some(())
        });
        until_ready(agent);
    }
}

#[test]
fn lan_is_searched_behind_more_bridges_than_a_socket_has_groups() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [Host::unconnected(), lan.host(2)];
    for number in 0..24 {
        add_bridge(&hosts[0], &format!("br{number}"), &format!("172.18.{number}.1/24"));
    }
    lan.attach(&hosts[0], 1);
    let agents = hosts.each_ref().map(|host| host.agent(&[]));
    until_formed(&agents, "10.0.0.");
    agents[0].until_healthy();
}

#[test]
fn agents_on_one_host_do_not_advertise_its_bridge() {
    let Some(lan) = Lan::new(1) else { return };
    let host = lan.host(1);
    add_bridge(&host, "br0", "10.0.0.1/24");
    host.run("ip route add default via 10.1.0.254");
    until_formed(&["0.0.0.0:1", "0.0.0.0:2"].map(|bind| agent_at(&host, bind)), "10.1.0.1:");
}

#[test]
fn hosts_without_a_router_move_from_their_bridges_to_the_lan() {
    let Some(lan) = Lan::new(1) else { return };
    let hosts = [Host::unconnected(), Host::unconnected()];
    let mut agents = Vec::new();
    for host in &hosts {
        add_bridge(host, "br0", "10.0.0.1/24");
        let pair = ["0.0.0.0:1", "0.0.0.0:2"].map(|bind| agent_at(host, bind));
        until_formed(&pair, "10.0.0.1:");
        agents.extend(pair);
    }
    lan.attach(&hosts[0], 1);
    lan.attach(&hosts[1], 2);
    until_formed(&agents, "10.1.0.");
}

#[test]
fn search_on_container_bridges_alone_does_not_count() {
    let Some(lan) = Lan::new(0) else { return };
    let host = Host::unconnected();
    add_bridge(&host, "docker0", "172.17.0.1/16");
    add_bridge(&host, "br-0123456789ab", "172.18.0.1/16");
    let early = host.agent(&[]);
    early.until_problem("discovery-failed", "no LAN interface is up, only the bridge");
    let other = lan.host(2);
    let founder = other.agent(&[]);
    until_ready(&founder);
    assert!(!is_ready(&early));
    lan.attach(&host, 1);
    until_formed(&[early, founder], "10.0.0.");
}

#[test]
fn neighbours_of_a_host_address_are_found() {
    for (prefix, length, route, bind) in [
        ("10.0.0.", "32", "10.0.0.0/24", "0.0.0.0:7946"),
        ("fd00::", "128 nodad", "fd00::/64", "[::]:7946"),
    ] {
        let Some(lan) = Lan::new(0) else { return };
        let hosts = [lan.host(1), lan.host(2)];
        for (number, host) in (1..).zip(&hosts) {
            host.run("ip -4 address flush dev eth0");
            host.run(&format!("ip address add dev eth0 {prefix}{number}/{length}"));
            host.run(&format!("ip route add {route} dev eth0"));
        }
        until_formed(&hosts.each_ref().map(|host| agent_at(host, bind)), "");
    }
}

#[test]
fn agent_in_another_subnet_is_a_problem() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    hosts[1].run("ip address flush dev eth0");
    hosts[1].run("ip address add 10.7.0.2/24 dev eth0");
    let agents = hosts.each_ref().map(|host| host.agent(&[]));
    agents[0].until_problem("discovery-failed", "10.7.0.2:7946");
}

#[test]
fn cluster_forms_again_after_a_renumbering() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2), lan.host(3)];
    let agents = hosts.each_ref().map(|host| host.agent(&[]));
    until_formed(&agents, "10.0.0.");
    for (number, host) in (1..).zip(&hosts) {
        host.run("ip address flush dev eth0");
        host.run(&format!("ip address add 10.7.0.{number}/24 dev eth0"));
    }
    until_formed(&agents, "10.7.0.");
}
