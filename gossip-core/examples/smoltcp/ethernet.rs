//! Presents an Ethernet device to smoltcp as an IP device, so that [`Arp`] resolves addresses in its place.

use smoltcp::phy::{Device, DeviceCapabilities, Medium, RxToken, TxToken};
use smoltcp::time::Instant;
use smoltcp::wire::ETHERNET_HEADER_LEN;

use crate::arp::Arp;

pub(crate) struct Ethernet<D> {
    pub(crate) device: D,
    pub(crate) arp: Arp,
}

impl<D: Device> Ethernet<D> {
    /// Passes the outgoing frames to the device. Returns `None` if it is busy, so that the stack waits too.
    fn flush(&mut self, now: Instant) -> Option<()> {
        while let Some(frame) = self.arp.outgoing.front() {
            self.device.transmit(now)?.consume(frame.len(), |buf| buf.copy_from_slice(frame));
            self.arp.outgoing.pop_front();
        }
        Some(())
    }
}

impl<D: Device> Device for Ethernet<D> {
    type RxToken<'a>
        = Received
    where
        D: 'a;
    type TxToken<'a>
        = Sender<'a, D>
    where
        D: 'a;

    fn receive(&mut self, now: Instant) -> Option<(Received, Sender<'_, D>)> {
        self.flush(now)?;
        let (frame, _) = self.device.receive(now)?;
        // The stack ignores an empty packet. Skipping other frames here would let a storm of them starve the timers.
        let packet = frame.consume(|frame| self.arp.receive(now, frame)).unwrap_or_default();
        let _ = self.flush(now); // a busy device gets the ARP reply later
        Some((Received(packet), Sender { ethernet: self, now }))
    }

    fn transmit(&mut self, now: Instant) -> Option<Sender<'_, D>> {
        self.flush(now)?;
        Some(Sender { ethernet: self, now })
    }

    fn capabilities(&self) -> DeviceCapabilities {
        let mut capabilities = self.device.capabilities();
        capabilities.medium = Medium::Ip;
        capabilities.max_transmission_unit -= ETHERNET_HEADER_LEN;
        capabilities
    }
}

pub(crate) struct Received(pub(crate) Vec<u8>);

impl RxToken for Received {
    fn consume<R, F: FnOnce(&[u8]) -> R>(self, read: F) -> R {
        read(&self.0)
    }
}

pub(crate) struct Sender<'a, D> {
    ethernet: &'a mut Ethernet<D>,
    now: Instant,
}

impl<D: Device> TxToken for Sender<'_, D> {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, write: F) -> R {
        let mut packet = vec![0; len];
        let result = write(&mut packet);
        self.ethernet.arp.send(self.now, packet);
        self.ethernet.flush(self.now);
        result
    }
}
