//! Runs clusters of hosts in memory and in virtual time. Every run is identical.

mod arp;
mod lan;
mod switch;

use std::time::Duration;

use lan::{HOSTS, Lan};

/// The time for a round of keys and messages.
const ROUND: Duration = Duration::from_secs(2);

#[test]
fn dead_hosts_do_not_disturb_healthy_ones() {
    let mut lan = Lan::start();
    lan.echo_rounds(10, ROUND);

    let victims = [1, 6, 11];
    for victim in victims {
        lan.power_off(victim);
    }
    lan.echo_rounds(150, ROUND);
    for host in (0..HOSTS).filter(|host| !victims.contains(host)) {
        assert_eq!(lan.reported_dead(host), victims, "according to host {host}");
    }
}

/// The peers still know the host's MAC address and send no ARP request, so it must resolve them all at once.
#[test]
fn rebooted_host_answers_its_peers_at_once() {
    let mut lan = Lan::start();
    lan.power_on(5);
    lan.run_for(ROUND);
    lan.echo_rounds(15, ROUND);
}
