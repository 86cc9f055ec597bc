//! Runs a host on a Linux TAP device, with the system's clocks and entropy, and prints its events.

use std::convert::Infallible;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::time::{Instant as Clock, SystemTime};

use gossip_core::{Epoch, Instant};
use smoltcp::phy::{self, Medium, TunTapInterface};
use smoltcp::wire::{EthernetAddress, Ipv4Cidr};

use crate::host::{Boot, Host};

const USAGE: &str = "usage: smoltcp TAP KEY_FILE CLUSTER IP/PREFIX GATEWAY [SEED_IP:PORT]...";

/// How far the wall clock may diverge from the monotonic clock before it counts as a jump.
const MAX_DRIFT_MILLIS: u64 = 1_000;

pub(crate) fn run() -> Result<Infallible, Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [tap, settings @ ..] = &args[..] else { return Err(USAGE.into()) };
    let boot = parse(settings)?;
    let device = open(tap).map_err(|error| format!("{tap}: {error}"))?;
    eprintln!("joining {:?} as {} through {:?}", boot.cluster, boot.address, boot.seeds);
    let fd = device.as_raw_fd();

    let origin = Clock::now();
    let now = || Instant::from_micros(origin.elapsed().as_micros() as u64);
    let mut unix_origin = boot.unix_millis;
    let mut host = Host::new(now(), device, boot)?;
    loop {
        // The clock was stepped, or the machine has slept or was restored from an image.
        let unix_now = unix_millis();
        let uptime = now().as_micros() / 1_000;
        if unix_now.abs_diff(unix_origin + uptime) > MAX_DRIFT_MILLIS {
            unix_origin = unix_now.saturating_sub(uptime);
            host.node.set_wall_clock(now(), unix_now);
            host.node.reseed(&entropy()?);
        }
        for event in host.turn(now()) {
            println!("{event}");
        }
        let wait = host.deadline().saturating_duration_since(now());
        phy::wait(fd, Some(round_up(wait)))?;
    }
}

fn open(tap: &str) -> io::Result<TunTapInterface> {
    // For root, the kernel would create a missing device, but leave it down.
    let devices = fs::read_to_string("/proc/net/dev")?;
    if !devices.lines().any(|line| line.split(':').next().map(str::trim) == Some(tap)) {
        return Err(io::Error::other("no such device"));
    }
    TunTapInterface::new(tap, Medium::Ethernet)
}

fn parse(args: &[String]) -> Result<Boot, Box<dyn Error>> {
    let [key_file, cluster, address, gateway, seeds @ ..] = args else { return Err(USAGE.into()) };
    let keys = fs::read_to_string(key_file).map_err(|error| format!("{key_file}: {error}"))?;
    let cidr = address.parse().ok().filter(|cidr: &Ipv4Cidr| is_unicast(cidr.address()));
    let address = cidr.ok_or_else(|| format!("{address}: expected a unicast IP/PREFIX"))?;
    let seeds =
        seeds.iter().map(|seed| seed.parse().map_err(|_| format!("{seed}: expected IP:PORT")));
    let [a, b, c, d] = address.address().octets();
    let unix_millis = unix_millis();
    Ok(Boot {
        // Locally administered, and as unique as the IP address.
        mac: EthernetAddress([0x02, 0, a, b, c, d]),
        address,
        gateway: Some(gateway.parse().map_err(|_| format!("{gateway}: expected an IP"))?),
        cluster: cluster.clone(),
        keyring: keys.parse().map_err(|error| format!("{key_file}: {error}"))?,
        seeds: seeds.collect::<Result<_, _>>()?,
        epoch: Epoch::new(unix_millis).ok_or("the wall clock is too far in the future")?,
        entropy: entropy()?,
        unix_millis,
    })
}

fn is_unicast(ip: Ipv4Addr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && !ip.is_broadcast()
}

/// `phy::wait` rounds down to milliseconds, so the loop would spin through the rest.
fn round_up(wait: std::time::Duration) -> smoltcp::time::Duration {
    smoltcp::time::Duration::from_millis(wait.as_micros().div_ceil(1_000) as u64)
}

fn unix_millis() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

fn entropy() -> io::Result<[u8; 32]> {
    let mut bytes = [0; 32];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}
