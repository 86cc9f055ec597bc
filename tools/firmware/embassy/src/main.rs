//! Runs a gossip node on embassy-net, and prints its events.
//!
//! Copy `task`, `ethernet` and `arp`. This file and `platform` are what your board support replaces: `linux` runs on a
//! TAP device, and `mps2` on a Cortex-M4 in QEMU.

#![no_std]
#![cfg_attr(target_os = "none", no_main)]

#[cfg(not(any(target_os = "linux", target_os = "none")))]
compile_error!("TAP devices need Linux: build with `--target thumbv7em-none-eabihf` instead");

extern crate alloc;
#[cfg(target_os = "linux")]
extern crate std;

#[path = "../../../../gossip-core/examples/smoltcp/arp.rs"]
mod arp;
mod ethernet;
#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "none", path = "mps2/mod.rs")]
mod platform;
mod task;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use core::error::Error;
use core::net::Ipv4Addr;

use embassy_executor::Spawner;
use embassy_net::{Ipv4Cidr, Runner, StackResources, StaticConfigV4};
use gossip_core::{Epoch, NodeId};
use static_cell::StaticCell;

use crate::ethernet::Ethernet;
use crate::platform::{eprintln, exit, println};
use crate::task::Boot;

const USAGE: &str = "usage: embassy TAP KEY_FILE CLUSTER IP/PREFIX GATEWAY [SEED_IP:PORT]...";

#[embassy_executor::main]
async fn main(spawner: Spawner) {
    #[cfg(target_os = "none")]
    platform::init(spawner);
    if let Err(error) = start(spawner) {
        eprintln!("{error}");
        exit(1);
    }
}

fn start(spawner: Spawner) -> Result<(), Box<dyn Error>> {
    let args = platform::args()?;
    let [_, tap, key_file, cluster, address, gateway, seeds @ ..] = &args[..] else {
        return Err(USAGE.into());
    };
    let keys = platform::read_file(key_file).map_err(|error| format!("{key_file}: {error}"))?;
    let cidr = address.parse().ok().filter(|cidr: &Ipv4Cidr| is_unicast(cidr.address()));
    let address = cidr.ok_or_else(|| format!("{address}: expected a unicast IP/PREFIX"))?;
    let gateway = Some(gateway.parse().map_err(|_| format!("{gateway}: expected an IP"))?);
    let seeds =
        seeds.iter().map(|seed| seed.parse().map_err(|_| format!("{seed}: expected IP:PORT")));
    let unix_millis = platform::unix_millis()?;
    let boot = Boot {
        id: NodeId::from_name(&address.address().to_string()),
        cluster: cluster.clone(),
        keyring: keys.parse().map_err(|error| format!("{key_file}: {error}"))?,
        seeds: seeds.collect::<Result<_, _>>()?,
        epoch: Epoch::new(unix_millis).ok_or("the wall clock is too far in the future")?,
        entropy: platform::entropy()?,
        unix_millis,
        on_event: |event| println!("{event}"),
        on_error: |error| eprintln!("cannot echo: {error}"),
    };

    // Locally administered, and as unique as the IP address.
    let [a, b, c, d] = address.address().octets();
    let mac = [0x02, 0, a, b, c, d];
    let driver = platform::ethernet(tap, mac).map_err(|error| format!("{tap}: {error}"))?;
    let config = StaticConfigV4 { address, gateway, dns_servers: Default::default() };
    static RESOURCES: StaticCell<StackResources<1>> = StaticCell::new();
    let resources = RESOURCES.init(StackResources::new());
    let random_seed = u64::from_le_bytes(platform::entropy()?);
    let (stack, runner) = ethernet::stack(driver, config, resources, random_seed);

    eprintln!("joining {cluster:?} as {address} through {:?}", boot.seeds);
    spawner.spawn(network(runner)?);
    spawner.spawn(task::gossip(stack, boot)?);
    Ok(())
}

fn is_unicast(ip: Ipv4Addr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && !ip.is_broadcast()
}

#[embassy_executor::task]
async fn network(mut runner: Runner<'static, Ethernet<platform::Driver>>) -> ! {
    runner.run().await
}
