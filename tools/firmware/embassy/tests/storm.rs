//! Checks that the network task yields during a broadcast storm, since Embassy's executor cannot preempt it.

#![cfg(target_os = "linux")]

extern crate alloc;

#[path = "../../../../gossip-core/examples/smoltcp/arp.rs"]
mod arp;
#[path = "../src/ethernet.rs"]
mod ethernet;

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

// The time driver links against the executor's timer queue.
use embassy_executor as _;
use embassy_net::driver::{Capabilities, Driver, HardwareAddress, LinkState, RxToken, TxToken};
use embassy_net::{EthernetAddress, Ipv4Cidr, StackResources, StaticConfigV4};
use smoltcp::wire::{EthernetFrame, EthernetProtocol};

const FRAMES: usize = 1_000;

#[test]
fn yields_among_frames_for_the_stack() {
    drain(EthernetProtocol::Ipv4);
}

#[test]
fn yields_among_frames_that_the_link_layer_drops() {
    drain(EthernetProtocol::Ipv6);
}

/// Polls the network task for as long as it wakes itself. It must receive every frame, but only a few per poll.
fn drain(protocol: EthernetProtocol) {
    let queued = Cell::new(FRAMES);
    let address = Ipv4Cidr::new(Ipv4Addr::new(10, 0, 0, 2), 24);
    let config = StaticConfigV4 { address, gateway: None, dns_servers: Default::default() };
    let mut resources = StackResources::<1>::new();
    let storm = Storm { protocol, queued: &queued };
    let (_, mut runner) = ethernet::stack(storm, config, &mut resources, 0);
    let mut task = pin!(runner.run());

    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let waker = Waker::from(woken.clone());
    while woken.0.swap(false, Ordering::Relaxed) {
        let before = queued.get();
        assert!(task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        let received = before - queued.get();
        assert!(received <= 64, "one poll received {received} frames");
    }
    assert_eq!(queued.get(), 0, "the task sleeps while frames are queued");
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A network card with a backlog of broadcasts.
struct Storm<'a> {
    protocol: EthernetProtocol,
    queued: &'a Cell<usize>,
}

impl Driver for Storm<'_> {
    type RxToken<'a>
        = Broadcast
    where
        Self: 'a;
    type TxToken<'a>
        = Discard
    where
        Self: 'a;

    fn receive(&mut self, _: &mut Context<'_>) -> Option<(Broadcast, Discard)> {
        self.queued.set(self.queued.get().checked_sub(1)?);
        Some((Broadcast(self.protocol), Discard))
    }

    fn transmit(&mut self, _: &mut Context<'_>) -> Option<Discard> {
        Some(Discard)
    }

    fn link_state(&mut self, _: &mut Context<'_>) -> LinkState {
        LinkState::Up
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.max_transmission_unit = 1_514;
        capabilities
    }

    fn hardware_address(&self) -> HardwareAddress {
        HardwareAddress::Ethernet([0x02, 0, 10, 0, 0, 2])
    }
}

struct Broadcast(EthernetProtocol);

impl RxToken for Broadcast {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, read: F) -> R {
        let mut frame = EthernetFrame::new_unchecked([0; 60]);
        frame.set_dst_addr(EthernetAddress::BROADCAST);
        frame.set_ethertype(self.0);
        read(&mut frame.into_inner())
    }
}

struct Discard;

impl TxToken for Discard {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, write: F) -> R {
        write(&mut vec![0; len])
    }
}
