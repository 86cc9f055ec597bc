"""A capture of all traffic on the bridge, and the search for plaintext in it."""

import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from socket import IPPROTO_TCP

from ..testbed.network import BRIDGE, Network
from ..testbed.system import wait_until

ETHERNET_HEADER = 14
SYN = 0x02
TLS_HEADER = struct.Struct("!BHH")
TLS_HANDSHAKE = 22
TLS_CONTENT_TYPES = range(20, 24)
TLS_VERSIONS = (0x0301, 0x0303)


@dataclass
class Flow:
    """One direction of a TCP connection."""

    first_sequence: int
    data: bytearray = field(default_factory=bytearray)
    last_data_at: float = 0

    def add(self, time: float, sequence: int, segment: bytes) -> None:
        """Inserts a segment at its offset. Bytes that the capture missed remain zero."""
        offset = (sequence - self.first_sequence) % 2**32
        self.data.extend(bytes(max(0, offset - len(self.data))))
        self.data[offset : offset + len(segment)] = segment
        self.last_data_at = time

    def is_tls(self) -> bool:
        """Returns whether the flow begins with a handshake and consists of TLS records alone."""
        offset = 0
        while offset + TLS_HEADER.size <= len(self.data):
            content_type, version, length = TLS_HEADER.unpack_from(self.data, offset)
            if content_type not in TLS_CONTENT_TYPES or version not in TLS_VERSIONS:
                return False
            offset += TLS_HEADER.size + length
        return self.data[0] == TLS_HANDSHAKE


@dataclass
class Traffic:
    """The payload bytes of a period. A TCP flow that was active in it counts from its first byte."""

    tls: bytes
    other: bytes


class Capture:
    """Runs `tcpdump`. It must start before the first connection, because flows are reassembled from their SYN."""

    def __init__(self, network: Network, folder: Path) -> None:
        self.file, log = folder / "bridge.pcap", folder / "tcpdump.log"
        options = f"-i {BRIDGE} -n -U -B 65536 -Z root".split()
        self.process = network.switch.spawn("tcpdump", *options, "-w", self.file, "ip and (tcp or udp)", log=log)
        wait_until("tcpdump", lambda: "listening" in log.read_text())

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    def traffic(self, start: float, end: float) -> Traffic:
        """Returns the traffic between two wall-clock times."""
        flows: list[Flow] = []
        by_endpoints: dict[bytes, Flow] = {}
        datagrams = []
        for time, packet in self._packets():
            if time > end:
                break
            protocol, addresses, body = packet[9], packet[12:20], packet[(packet[0] & 0x0F) * 4 :]
            if protocol != IPPROTO_TCP:
                if time >= start:
                    datagrams.append(body[8:])
                continue
            ports, sequence, header_length, flags = struct.unpack_from("!4sI4xBB", body)
            if flags & SYN:
                flows.append(Flow(sequence + 1))
                by_endpoints[addresses + ports] = flows[-1]
            elif segment := body[(header_length >> 4) * 4 :]:
                by_endpoints[addresses + ports].add(time, sequence, segment)
        active = [flow for flow in flows if flow.data and flow.last_data_at >= start]
        tls = b"".join(flow.data for flow in active if flow.is_tls())
        return Traffic(tls, other=b"".join(datagrams) + b"".join(flow.data for flow in active if not flow.is_tls()))

    def _packets(self) -> Iterator[tuple[float, bytes]]:
        """Yields the time and the IP packet of each record in the pcap file."""
        record = struct.Struct("=IIII")
        with self.file.open("rb") as file:
            file.seek(24)  # the file header
            while header := file.read(record.size):
                seconds, microseconds, length, _ = record.unpack(header)
                yield seconds + microseconds / 1e6, file.read(length)[ETHERNET_HEADER:]
