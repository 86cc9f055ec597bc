//! A polled driver for the LAN9118 Ethernet controller as QEMU emulates it: the link is always up, and every command
//! and transmission completes at once.

use core::task::Context;

use embassy_net::driver::{Capabilities, Driver, HardwareAddress, LinkState, RxToken, TxToken};

const MTU: usize = 1_514;
const CRC_LEN: usize = 4;

/// Room for the largest frame that the controller accepts.
const BUFFER_LEN: usize = 2_048 + CRC_LEN;

const BASE: usize = 0x4020_0000;

/// The offsets of the controller's registers.
#[derive(Clone, Copy)]
enum Register {
    RxData = 0x00,
    TxData = 0x20,
    RxStatus = 0x40,
    TxConfig = 0x70,
    RxFifoInfo = 0x7c,
    MacCommand = 0xa4,
    MacData = 0xa8,
}

// The MAC's registers, which are written through `MacCommand`.
const MAC_CONTROL: u32 = 1;
const MAC_ADDRESS_HIGH: u32 = 2;
const MAC_ADDRESS_LOW: u32 = 3;

const MAC_COMMAND_START: u32 = 1 << 31;
const MAC_RX_AND_TX_ENABLE: u32 = 0b11 << 2;
const TX_ON_AND_ALLOW_STATUS_OVERRUN: u32 = 0b11 << 1;
const TX_FIRST_AND_LAST_SEGMENT: u32 = 0b11 << 12;

impl Register {
    fn read(self) -> u32 {
        // SAFETY: the address is a register, and the controller does not access memory.
        unsafe { self.address().read_volatile() }
    }

    fn write(self, value: u32) {
        // SAFETY: the address is a register, and the controller does not access memory.
        unsafe { self.address().write_volatile(value) }
    }

    fn address(self) -> *mut u32 {
        (BASE + self as usize) as _
    }
}

fn write_mac_register(index: u32, value: u32) {
    Register::MacData.write(value);
    Register::MacCommand.write(MAC_COMMAND_START | index);
}

pub(crate) struct Lan9118 {
    mac: [u8; 6],
}

impl Lan9118 {
    pub(super) fn new(mac: [u8; 6]) -> Self {
        let [a, b, c, d, e, f] = mac;
        write_mac_register(MAC_ADDRESS_LOW, u32::from_le_bytes([a, b, c, d]));
        write_mac_register(MAC_ADDRESS_HIGH, u32::from_le_bytes([e, f, 0, 0]));
        write_mac_register(MAC_CONTROL, MAC_RX_AND_TX_ENABLE);
        Register::TxConfig.write(TX_ON_AND_ALLOW_STATUS_OVERRUN);
        Self { mac }
    }
}

impl Driver for Lan9118 {
    type RxToken<'a> = Fifo;
    type TxToken<'a> = Fifo;

    fn receive(&mut self, cx: &mut Context<'_>) -> Option<(Fifo, Fifo)> {
        let frames = (Register::RxFifoInfo.read() >> 16) & 0xff;
        if frames == 0 {
            embassy_time_driver::schedule_wake(embassy_time_driver::now() + 1, cx.waker());
            return None;
        }
        Some((Fifo, Fifo))
    }

    fn transmit(&mut self, _: &mut Context<'_>) -> Option<Fifo> {
        Some(Fifo)
    }

    fn link_state(&mut self, _: &mut Context<'_>) -> LinkState {
        LinkState::Up
    }

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.max_transmission_unit = MTU;
        capabilities
    }

    fn hardware_address(&self) -> HardwareAddress {
        HardwareAddress::Ethernet(self.mac)
    }
}

/// Copies a frame from or to the controller, a word at a time.
pub(crate) struct Fifo;

impl RxToken for Fifo {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, read: F) -> R {
        let len = (Register::RxStatus.read() >> 16) as usize & 0x3fff;
        let mut buf = [0; BUFFER_LEN];
        for word in &mut buf.as_chunks_mut().0[..len.div_ceil(4)] {
            *word = Register::RxData.read().to_le_bytes();
        }
        read(&mut buf[..len - CRC_LEN])
    }
}

impl TxToken for Fifo {
    fn consume<R, F: FnOnce(&mut [u8]) -> R>(self, len: usize, write: F) -> R {
        let mut buf = [0; BUFFER_LEN];
        let result = write(&mut buf[..len]);
        // Two command words precede the data: one for the segment, and one for the frame.
        Register::TxData.write(TX_FIRST_AND_LAST_SEGMENT | len as u32);
        Register::TxData.write(len as u32);
        for word in &buf.as_chunks().0[..len.div_ceil(4)] {
            Register::TxData.write(u32::from_le_bytes(*word));
        }
        result
    }
}
