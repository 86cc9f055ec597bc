//! The datagrams of a cluster in a capture: a file that `tcpdump -w` or Wireshark wrote.

mod packet;

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Read;
use std::time::{Duration, UNIX_EPOCH};

use pcap_file::DataLink;
use pcap_file::pcap::PcapReader;
use pcap_file::pcapng::{Block, PcapNgReader};
use serde::Serialize;

use self::packet::{Datagram, Skipped, datagram};
use super::{Explanation, Inspector};
use crate::client::{CliError, CliResult};
use crate::command::output::{print_json, print_line};
use crate::util::text::print_stderr;

/// The format of a capture.
#[derive(Clone, Copy)]
pub(super) enum Format {
    Pcap,
    PcapNg,
}

impl Format {
    /// Recognises a capture by its magic number, in either byte order.
    pub(super) fn of(magic: [u8; 4]) -> Option<Self> {
        match u32::from_be_bytes(magic) {
            0x0a0d_0d0a => Some(Self::PcapNg),
            // Timestamps in microseconds.
            0xa1b2_c3d4 | 0xd4c3_b2a1 => Some(Self::Pcap),
            // Timestamps in nanoseconds.
            0xa1b2_3c4d | 0x4d3c_b2a1 => Some(Self::Pcap),
            _ => None,
        }
    }
}

/// The latest time that RFC 3339 can represent: the end of the year 9999.
const MAX_TIMESTAMP: Duration = Duration::from_secs(253_402_300_799);

/// A packet of a capture.
struct Packet<'a> {
    /// Unix time.
    time: Duration,
    link: DataLink,
    bytes: &'a [u8],
    /// The packet's original length, before the capture truncated it.
    length: u32,
}

/// A captured datagram with its time and addresses.
#[derive(Serialize)]
struct Captured<'a> {
    time: String,
    #[serde(flatten)]
    datagram: Datagram<'a>,
    #[serde(flatten)]
    explanation: Explanation,
}

/// The summary of a capture.
#[derive(Default, Serialize)]
struct Summary {
    /// Number of datagrams of a cluster.
    explained: usize,
    /// Number of other packets, by the reason why they are left out.
    skipped: BTreeMap<Skipped, usize>,
}

/// Decodes the datagrams of a capture as they arrive, then reports how many packets were skipped.
pub(super) fn run(
    format: Format,
    input: impl Read,
    inspector: &Inspector,
    json: bool,
) -> CliResult {
    let mut summary = Summary::default();
    let end = read(format, input, |packet| match captured(&packet, inspector) {
        Ok(captured) => {
            summary.explained += 1;
            if json { print_json(&captured) } else { captured.print() }
        }
        Err(reason) => {
            *summary.skipped.entry(reason).or_default() += 1;
            Ok(())
        }
    });
    match &end {
        Err(fault) if fault.is_closed_pipe() => return end,
        _ if json => print_json(&summary)?,
        _ => summary.print(),
    }
    end?;
    if summary.explained == 0 {
        let advice = "the capture contains no datagrams from this cluster: check the captured port and \
             --cluster";
        return Err(CliError::Refused(advice.to_owned()));
    }
    Ok(())
}

/// Calls `on_packet` with each packet.
fn read(
    format: Format,
    input: impl Read,
    mut on_packet: impl FnMut(Packet<'_>) -> CliResult,
) -> CliResult {
    match format {
        Format::Pcap => {
            let mut reader = PcapReader::new(input).map_err(damaged)?;
            // The upper bits hold the length of the frame check sequence.
            let link = DataLink::from(u32::from(reader.header().datalink) & 0xffff);
            while let Some(packet) = reader.next_packet() {
                let packet = packet.map_err(damaged)?;
                on_packet(Packet {
                    time: packet.timestamp(),
                    link,
                    bytes: packet.data(),
                    length: packet.orig_len(),
                })?;
            }
        }
        Format::PcapNg => {
            let mut reader = PcapNgReader::new(input).map_err(damaged)?;
            while let Some(block) = reader.next_block() {
                let (block, state) = block.map_err(damaged)?;
                let (time, interface, bytes, length) = match &block {
                    Block::EnhancedPacket(it) => {
                        (it.timestamp, it.interface_id, &it.data, it.original_len)
                    }
                    Block::Packet(it) => {
                        (it.timestamp, it.interface_id.into(), &it.data, it.original_len)
                    }
                    // It has no time.
                    Block::SimplePacket(it) => (Duration::ZERO, 0, &it.data, it.original_len),
                    _ => continue,
                };
                let interface = state.interfaces().get(interface as usize);
                let link = interface.map_or(DataLink::Unknown(0), |interface| interface.linktype);
                on_packet(Packet { time, link, bytes, length })?;
            }
        }
    }
    Ok(())
}

/// Returns the datagram in an IP packet, which is what `tcpdump -x` prints. Other bytes stay as they are.
pub(super) fn payload(bytes: Vec<u8>) -> Vec<u8> {
    let length = bytes.len() as u32;
    let packet = Packet { time: Duration::ZERO, link: DataLink::RAW, bytes: &bytes, length };
    match datagram(&packet) {
        Ok(datagram) => datagram.payload.to_vec(),
        Err(_) => bytes,
    }
}

fn damaged(error: impl Error) -> CliError {
    let reason = error.source().map_or_else(|| error.to_string(), ToString::to_string);
    CliError::Refused(format!("the capture is damaged or truncated: {reason}"))
}

/// Explains the datagram in a packet, if it is one of the cluster.
fn captured<'a>(packet: &Packet<'a>, inspector: &Inspector) -> Result<Captured<'a>, Skipped> {
    let datagram = datagram(packet)?;
    if !inspector.fits(datagram.payload) {
        return Err(Skipped::Foreign);
    }
    let explanation = Explanation::datagram(datagram.payload, inspector);
    let time =
        humantime::format_rfc3339_micros(UNIX_EPOCH + packet.time.min(MAX_TIMESTAMP)).to_string();
    Ok(Captured { time, datagram, explanation })
}

impl Captured<'_> {
    fn print(&self) -> CliResult {
        let Datagram { from, to, .. } = self.datagram;
        print_line(format_args!("{}  {from} > {to}", self.time))?;
        self.explanation.print()?;
        match &self.explanation.fault {
            Some(fault) => print_line(format_args!("error: {fault}\n")),
            None => print_line(""),
        }
    }
}

impl Summary {
    /// Prints the summary on the standard error, apart from the datagrams.
    fn print(&self) {
        print_stderr(format_args!("datagrams decoded: {}", self.explained));
        for (reason, number) in &self.skipped {
            print_stderr(format_args!("packets skipped: {number} {}", reason.description()));
        }
    }
}

#[cfg(test)]
mod tests;
