//! The address that `--interface` selects.

use super::lan::Lan;
use super::stranger::Stranger;
use super::until_ready;
use crate::running::{outcome, wait_for};

#[test]
fn interface_selects_the_address_and_confines_mdns() {
    let (Some(public), Some(private)) = (Lan::new(0), Lan::new(1)) else { return };
    let hosts = [public.host(1), public.host(2), public.host(3)];
    let stranger = Stranger::new(&hosts[2], "eth0");
    for (number, host) in (1..).zip(&hosts[..2]) {
        private.attach(host, number);
        host.run("ip route add default via 10.0.0.3");
    }
    let agents =
        [hosts[0].agent(&["--interface=eth1"]), hosts[1].agent(&["--interface=10.1.0.0/16"])];
    for (agent, address) in agents.iter().zip(["10.1.0.1:7946", "10.1.0.2:7946"]) {
        agent.until("up", 2);
        until_ready(agent);
        assert_eq!(agent.get("/v1/info")["bind"], address);
        assert_eq!(agent.address(), address);
    }
    assert!(stranger.has_heard_nothing());
}

#[test]
fn interface_selects_the_source_address_of_the_kernel() {
    let Some(lan) = Lan::new(0) else { return };
    let host = lan.host(1);
    // The floating address comes first in the system's list.
    host.run("ip address flush dev eth0");
    host.run("ip address add 10.0.0.100/32 dev eth0");
    host.run("ip address add 10.0.0.1/24 dev eth0");
    host.run("ip address add 10.0.1.1/24 dev eth0");
    host.run("ip address add fd00::1/64 dev eth0 nodad");
    let subnet = "--interface=10.0.1.0/24";
    for (options, status, text) in [
        (&[subnet, "--bind=[::]:7000"][..], 0, "bind       10.0.1.1:7000\n"),
        (&["--interface=lo", "--bind=0.0.0.0"], 0, "bind       127.0.0.1:7946\n"),
        (&["--interface=fd00::/8"], 0, "bind       [fd00::1]:7946\n"),
        (&["--interface=eth0"], 0, "bind       10.0.0.1:7946\n"),
        (&["--interface=eth0", "--join=10.0.1.9"], 0, "bind       10.0.1.1:7946\n"),
        (&["--interface=10.0.0.100/32"], 0, "bind       10.0.0.100:7946\n"),
        (
            &["--interface=eth7"],
            2,
            "`eth7`, as in eth0 or 10.0.0.0/24; this host has 127.0.0.1 (lo), 10.0.0.100 (eth0)",
        ),
        (&["--interface=10.2.0.0/16"], 2, "no address matches the name or subnet `10.2.0.0/16`"),
        (&["--interface=fe80::/10"], 2, "no address matches"),
        (&[subnet, "--bind=10.0.1.1:7000"], 2, "with a host in `bind`"),
        (&[subnet, "--advertise=10.0.1.1"], 2, "conflicts with `advertise`"),
    ] {
        let (code, output) = outcome(host.command(options).arg("--check"));
        assert!(code == status && output.contains(text), "{options:?}: {output}");
    }
}

#[test]
fn reload_keeps_the_address() {
    let Some(lan) = Lan::new(0) else { return };
    let host = lan.host(1);
    let agent = host.agent(&["--interface=eth0"]);
    host.run("ip address add 10.0.1.1/24 dev eth0");
    host.run("ip route add default via 10.0.1.254");
    let status = agent.reload();
    assert!(!status.contains("cannot") && !status.contains("restart"), "{status}");
    assert_eq!(agent.address(), "10.0.0.1:7946");
}

#[test]
fn agent_follows_its_interface_to_a_new_address() {
    let Some(lan) = Lan::new(0) else { return };
    let hosts = [lan.host(1), lan.host(2)];
    hosts[1].run("ip address add fd00::2/64 dev eth0 nodad");
    let dir = tempfile::tempdir().unwrap();
    let peer = hosts[0].agent(&[]);
    let agent = hosts[1].agent(&["--interface=eth0", "--data-dir", dir.path().to_str().unwrap()]);
    peer.until("up", 2);
    let id = agent.get("/v1/info")["id"].take();
    hosts[1].run("ip address delete 10.0.0.2/24 dev eth0");
    // The agent does not take the IPv6 address meanwhile.
    peer.until("dead", 1);
    hosts[1].run("ip address add 10.0.0.22/24 dev eth0");
    wait_for("the new address", || {
        let members = peer.get("/v1/members");
        let member = members.as_array()?.iter().find(|member| member["id"] == id)?;
        (member["address"] == "10.0.0.22:7946" && member["status"] == "up").then_some(())
    });
}
