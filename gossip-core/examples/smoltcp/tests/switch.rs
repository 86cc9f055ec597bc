//! An Ethernet switch in memory.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use smoltcp::phy::{Device, DeviceCapabilities, Medium, TxToken};
use smoltcp::time::Instant;
use smoltcp::wire::{EthernetAddress, EthernetFrame};

use crate::ethernet::Received;

/// The frames that a port can send between two calls of [`Switch::forward`], like a real device's transmit ring.
const RING: usize = 8;

type Queue = Rc<RefCell<VecDeque<Vec<u8>>>>;

#[derive(Default)]
pub(crate) struct Switch {
    ports: Vec<(EthernetAddress, Port)>,
}

impl Switch {
    /// Returns a new port, which replaces any other with this address.
    pub(crate) fn plug_in(&mut self, mac: EthernetAddress) -> Port {
        let port = Port::default();
        self.unplug(mac);
        self.ports.push((mac, port.clone()));
        port
    }

    pub(crate) fn unplug(&mut self, mac: EthernetAddress) {
        self.ports.retain(|(other, _)| *other != mac);
    }

    /// Delivers the frames that were sent, and returns whether there were any.
    pub(crate) fn forward(&mut self) -> bool {
        let sent: Vec<_> = self.ports.iter().flat_map(|(_, port)| port.sent.take()).collect();
        for frame in &sent {
            let header = EthernetFrame::new_unchecked(frame);
            let to = header.dst_addr();
            for (mac, port) in &self.ports {
                if *mac == to || (to.is_broadcast() && *mac != header.src_addr()) {
                    port.received.borrow_mut().push_back(frame.clone());
                }
            }
        }
        !sent.is_empty()
    }
}

/// A network card that is plugged into the switch.
#[derive(Clone, Default)]
pub(crate) struct Port {
    received: Queue,
    sent: Queue,
}

impl Device for Port {
    type RxToken<'a> = Received;
    type TxToken<'a> = &'a Self;

    fn receive(&mut self, now: Instant) -> Option<(Received, &Self)> {
        let port = self.transmit(now)?;
        let frame = port.received.borrow_mut().pop_front()?;
        Some((Received(frame), port))
    }

    fn transmit(&mut self, _: Instant) -> Option<&Self> {
        let has_room = self.sent.borrow().len() < RING;
        has_room.then_some(self)
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = DeviceCapabilities::default();
        capabilities.medium = Medium::Ethernet;
        capabilities.max_transmission_unit = 1_514;
        capabilities
    }
}

impl TxToken for &Port {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, write: F) -> R {
        let mut frame = vec![0; len];
        let result = write(&mut frame);
        self.sent.borrow_mut().push_back(frame);
        result
    }
}
