//! An idle cluster in the simulated network, which stays outside of what is counted.

use std::hint::black_box;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use gossip_sim::Network;
use testkit::populate::address;

use crate::Error;
use crate::simulated::Net;

/// The name of the function within which callgrind counts.
pub(super) const COUNTED: &str = "gossip_peers::instructions::run::counted";

/// Time for the nodes to join and become idle, and the time that is counted after it.
const WARM_UP: Duration = Duration::from_secs(20);
pub(super) const WINDOW: Duration = Duration::from_secs(60);

/// A node of either system.
pub(super) trait Node {
    type Timer;

    /// Handles an input at a time in microseconds, and writes all resulting output.
    fn handle(&mut self, now: u64, input: &mut Input<Self::Timer>, out: &mut Outputs<Self::Timer>);

    fn peers(&self) -> usize;

    /// Returns whether a timer is still wanted. A driver would have replaced a stale one.
    fn wants(&self, _now: u64) -> bool {
        true
    }
}

pub(super) enum Input<T> {
    Start,
    Timer(T),
    Datagram(SocketAddr, Vec<u8>),
}

/// A node's output for one input, in reused buffers.
pub(super) struct Outputs<T> {
    bytes: Vec<u8>,
    datagrams: Vec<(SocketAddr, usize)>,
    /// Timers, each with its time.
    pub(super) timers: Vec<(u64, T)>,
}

impl<T> Outputs<T> {
    pub(super) fn send(&mut self, to: SocketAddr, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.datagrams.push((to, bytes.len()));
    }

    /// Moves the datagrams into the network, and the timers into its timeline.
    fn carry(&mut self, from: u32, net: &mut Net<(u32, Input<T>)>) {
        let mut bytes = self.bytes.drain(..);
        for (to, len) in self.datagrams.drain(..) {
            let to = number(to);
            let input = Input::Datagram(address(from), bytes.by_ref().take(len).collect());
            if let Some(passage) = net.send(from, to, len) {
                net.schedule(net.now() + passage.delay, (to, input));
            }
        }
        for (at, timer) in self.timers.drain(..) {
            net.schedule(at, (from, Input::Timer(timer)));
        }
    }
}

/// Returns the number of the node at an address.
fn number(of: SocketAddr) -> u32 {
    match (of.ip(), address(0).ip()) {
        (IpAddr::V4(ip), IpAddr::V4(first)) => ip.to_bits() - first.to_bits(),
        _ => unreachable!("all addresses are of IPv4"),
    }
}

#[inline(never)]
fn counted(step: &mut dyn FnMut()) {
    step();
    // Otherwise the call above would be a tail call, and callgrind would see this function end there.
    black_box(());
}

/// Runs a cluster of nodes that `new` makes from their number and its size. Returns the datagrams of the window.
pub(super) fn run<N: Node>(size: u32, new: fn(u32, u32) -> N) -> Result<u64, Error> {
    let mut nodes: Vec<N> = (0..size).map(|number| new(number, size)).collect();
    let mut net = Net::new(size, Network::lan(), 1);
    for number in 0..size {
        net.schedule(0, (number, Input::Start));
    }
    let mut out = Outputs { bytes: Vec::new(), datagrams: Vec::new(), timers: Vec::new() };
    let mut datagrams = 0;
    for (time, is_counted) in [(WARM_UP, false), (WINDOW, true)] {
        let end = net.after(time);
        while let Some((number, mut input)) = net.next(end) {
            let node = &mut nodes[number as usize];
            let now = net.now();
            match input {
                Input::Timer(_) if !node.wants(now) => continue,
                Input::Datagram(..) if is_counted => datagrams += 1,
                _ => {}
            }
            let mut step = || node.handle(now, &mut input, &mut out);
            if is_counted {
                counted(&mut step);
            } else {
                step();
            }
            out.carry(number, &mut net);
        }
        if nodes.iter().any(|node| node.peers() + 1 != size as usize) {
            return Err("not all nodes know all".into());
        }
    }
    Ok(datagrams)
}
