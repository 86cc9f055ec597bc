"""Two Ethernet segments and a router, which also holds the TAP device.

device ── tap ─┬─ bridge ─ router ─ bridge ─── 3 agents
     12 agents ┘"""

from contextlib import ExitStack

from ..testbed.namespaces import Namespace
from ..testbed.network import Host

TAP = "tap0"
DEVICE_IP = "10.78.0.100"
# No host has this address.
ABSENT_IP = "10.78.0.99"

# Otherwise the router would report a dead host to the other segment.
NO_ICMP = "table ip quiet { chain output { type filter hook output priority 0; ip protocol icmp drop; }; }"


def gateway(segment: int) -> str:
    return f"10.78.{segment}.254"


class Lan:
    """The hosts of one cluster, without a route to anywhere else."""

    def __init__(self, name: str, cleanup: ExitStack) -> None:
        self.router = Namespace(cleanup)
        self.router.enable_forwarding()
        self.router.nft(NO_ICMP)
        # The device has more neighbours than smoltcp's cache holds by default, and some peers behind its gateway.
        self.near = self._add_segment(0, f"{name}-near", size=12)
        self.far = self._add_segment(1, f"{name}-far", size=3)
        self.hosts = self.near + self.far
        self.router.configure(f"tuntap add {TAP} mode tap", f"link set {TAP} master bridge0 up")

    def unplug(self, host: Host) -> None:
        """Disconnects a host, so that not even its kernel answers."""
        self.router.configure(f"link set {host.port} down")

    def _add_segment(self, segment: int, name: str, size: int) -> list[Host]:
        bridge = f"bridge{segment}"
        # Without its own MAC address, a bridge borrows one from its ports.
        self.router.configure(
            f"link add {bridge} address 02:00:00:00:00:0{segment} up type bridge",
            f"address add {gateway(segment)}/24 dev {bridge}",
        )
        hosts = [Host(self.router, f"{name}{number}", f"10.78.{segment}.{number}") for number in range(1, size + 1)]
        for host in hosts:
            host.join_bridge(bridge)
            host.add_addresses([host.ip], prefix_length=24)
            host.configure(f"route add default via {gateway(segment)}")
        return hosts
