//! Presents an Ethernet driver to embassy-net as an IP driver, so that [`Arp`] resolves addresses in its place.

use alloc::vec;
use alloc::vec::Vec;
use core::task::{Context, Waker};

use embassy_net::driver::{Capabilities, Driver, HardwareAddress, LinkState, RxToken, TxToken};
use embassy_net::{Config, EthernetAddress, Runner, Stack, StackResources, StaticConfigV4};
use smoltcp::time::Instant;
use smoltcp::wire::ETHERNET_HEADER_LEN;

use crate::arp::Arp;

/// How often the driver is polled for a frame before the runner yields. embassy-net itself receives until the driver is
/// empty, so a broadcast storm would starve all other tasks.
const RECEIVE_BUDGET: u8 = 32;

/// Replaces [`embassy_net::new`]. The address is static, because smoltcp's DHCP client needs the Ethernet medium.
pub(crate) fn stack<D: Driver, const SOCKETS: usize>(
    driver: D,
    config: StaticConfigV4,
    resources: &mut StackResources<SOCKETS>,
    random_seed: u64,
) -> (Stack<'_>, Runner<'_, Ethernet<D>>) {
    let HardwareAddress::Ethernet(mac) = driver.hardware_address() else {
        panic!("not an Ethernet driver");
    };
    let arp = Arp::new(EthernetAddress(mac), config.address, config.gateway);
    let ethernet = Ethernet { driver, arp, budget: RECEIVE_BUDGET };
    embassy_net::new(ethernet, Config::ipv4_static(config), resources, random_seed)
}

pub(crate) struct Ethernet<D> {
    driver: D,
    arp: Arp,
    budget: u8,
}

impl<D: Driver> Ethernet<D> {
    /// Passes the outgoing frames to the driver. Returns `None` if it is busy, so that the stack waits too.
    fn flush(&mut self, cx: &mut Context<'_>) -> Option<()> {
        while let Some(frame) = self.arp.outgoing.front() {
            self.driver.transmit(cx)?.consume(frame.len(), |buf| buf.copy_from_slice(frame));
            self.arp.outgoing.pop_front();
        }
        Some(())
    }

    /// Returns `None` if the runner must yield. It then resumes after the other tasks, with a new budget.
    fn spend_budget(&mut self, cx: &Context<'_>) -> Option<()> {
        if self.budget == 0 {
            self.budget = RECEIVE_BUDGET;
            cx.waker().wake_by_ref();
            return None;
        }
        self.budget -= 1;
        Some(())
    }

    fn sender(&mut self, cx: &Context<'_>) -> Sender<'_> {
        Sender { arp: &mut self.arp, runner: cx.waker().clone() }
    }
}

impl<D: Driver> Driver for Ethernet<D> {
    type RxToken<'a>
        = Received
    where
        D: 'a;
    type TxToken<'a>
        = Sender<'a>
    where
        D: 'a;

    fn receive(&mut self, cx: &mut Context<'_>) -> Option<(Received, Sender<'_>)> {
        let packet = loop {
            self.flush(cx)?;
            self.spend_budget(cx)?;
            let (frame, _) = self.driver.receive(cx)?;
            if let Some(packet) = frame.consume(|frame| self.arp.receive(now(), frame)) {
                break packet;
            }
        };
        Some((Received(packet), self.sender(cx)))
    }

    fn transmit(&mut self, cx: &mut Context<'_>) -> Option<Sender<'_>> {
        self.flush(cx)?;
        Some(self.sender(cx))
    }

    fn link_state(&mut self, cx: &mut Context<'_>) -> LinkState {
        self.driver.link_state(cx)
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.driver.capabilities();
        capabilities.max_transmission_unit -= ETHERNET_HEADER_LEN;
        capabilities
    }

    fn hardware_address(&self) -> HardwareAddress {
        HardwareAddress::Ip
    }
}

pub(crate) struct Received(Vec<u8>);

impl RxToken for Received {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(mut self, read: F) -> R {
        read(&mut self.0)
    }
}

pub(crate) struct Sender<'a> {
    arp: &'a mut Arp,
    runner: Waker,
}

impl TxToken for Sender<'_> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, write: F) -> R {
        let mut packet = vec![0; len];
        let result = write(&mut packet);
        self.arp.send(now(), packet);
        // A flush needs a context, so the runner's next poll does it.
        self.runner.wake();
        result
    }
}

fn now() -> Instant {
    Instant::from_micros(embassy_time::Instant::now().as_micros() as i64)
}
