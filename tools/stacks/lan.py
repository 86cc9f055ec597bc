"""Two Ethernet segments and a router, which also holds the TAP device.

device ── tap ─┬─ bridge ─ router ─ bridge ─── 3 agents
     12 agents ┘"""

from namespaces import Host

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

    def __init__(self, name: str) -> None:
        self.router = Host(f"{name}-router", gateway(0))
        # The device has more neighbours than smoltcp's cache holds by default, and some peers behind its gateway.
        self.near = [Host(f"{name}-near{number}", f"10.78.0.{number}") for number in range(1, 13)]
        self.far = [Host(f"{name}-far{number}", f"10.78.1.{number}") for number in range(1, 4)]
        self.hosts = self.near + self.far

    async def create(self) -> None:
        await self.router.create()
        await self.router.run("tee", "/proc/sys/net/ipv4/ip_forward", stdin="1")
        await self.router.run("nft", NO_ICMP)
        for segment, hosts in enumerate([self.near, self.far]):
            await self._create_segment(segment, hosts)
        await self.router.configure(f"tuntap add {TAP} mode tap", f"link set {TAP} master bridge0 up")

    async def unplug(self, host: Host) -> None:
        """Disconnects a host, so that not even its kernel answers."""
        await self.router.configure(f"link set {self._port(host)} down")

    async def _create_segment(self, segment: int, hosts: list[Host]) -> None:
        # Without its own MAC address, a bridge borrows one from its ports.
        await self.router.configure(
            f"link add bridge{segment} address 02:00:00:00:00:0{segment} up type bridge",
            f"address add {gateway(segment)}/24 dev bridge{segment}",
        )
        for host in hosts:
            await host.create()
            await self.router.configure(
                f"link add {self._port(host)} master bridge{segment} up type veth peer eth0 netns {host.namespace}"
            )
            await host.configure(
                "link set lo up",
                "link set eth0 up",
                f"address add {host.ip}/24 dev eth0",
                f"route add default via {gateway(segment)}",
            )

    def _port(self, host: Host) -> str:
        return f"port{self.hosts.index(host)}"
