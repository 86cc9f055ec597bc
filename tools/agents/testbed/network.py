"""Hosts in network namespaces, and the LAN that most scenarios put them on."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import count

from .namespaces import Namespace

BRIDGE = "br0"
INTERFACE = "eth0"
PORT_PREFIX = "port"
FRAME_BYTES = 1514

_tables = count()


def at_random(percent: int) -> str:
    """Returns an nftables expression that matches a share of all packets."""
    return f"numgen random mod 100 < {percent}"


class Host(Namespace):
    """A namespace with one interface, whose other end is `port` in a switch or router. That network assigns `ip`."""

    def __init__(self, upstream: Namespace, name: str, ip: str) -> None:
        super().__init__(upstream.cleanup)
        self.upstream = upstream
        self.name = name
        self.ip = ip
        self.port = f"{PORT_PREFIX}-{self.netns}"
        upstream.configure(f"link add name {self.port} up type veth peer {INTERFACE} netns {self.netns}")
        self.configure("link set lo up", f"link set {INTERFACE} up")

    def join_bridge(self, bridge: str) -> None:
        self.upstream.configure(f"link set {self.port} master {bridge}")

    def add_addresses(self, ips: Iterable[str], prefix_length: int = 16) -> None:
        self.configure(*(f"address add {ip}/{prefix_length} dev {INTERFACE}" for ip in ips))

    @contextmanager
    def dropping(self, match: str) -> Iterator[None]:
        """Silently drops the incoming packets that match an nftables expression, while the block runs.

        The rule is on the input hook, because TCP notices a drop on the output hook and retries immediately."""
        table = f"inet drop{next(_tables)}"
        chain = f"chain input {{ type filter hook input priority 0; iifname {INTERFACE} {match} counter drop; }}"
        self.nft(f"table {table} {{\n{chain}\n}}")
        try:
            yield
        finally:
            self.nft(f"delete table {table}")

    @contextmanager
    def unplugged(self) -> Iterator[None]:
        """Takes the host off its `Network` while the block runs, so that not even a TCP reset leaves it."""
        self.upstream.configure(f"link set {self.port} nomaster")
        try:
            yield
        finally:
            self.join_bridge(BRIDGE)

    def dropped(self) -> int:
        """Returns the number of packets that the active rules have dropped."""
        counters = self.run("nft list ruleset").split("counter packets ")[1:]
        return sum(int(counter.split()[0]) for counter in counters)

    def disable_gso(self) -> None:
        """Makes TCP send single frames, so that a random drop hits one frame and not a batch."""
        self.configure(f"link set {INTERFACE} gso_max_segs 1")

    def limit_receive_buffers(self, size: int) -> None:
        """Fixes the size of TCP receive buffers, which otherwise grow to megabytes."""
        self.run("tee /proc/sys/net/ipv4/tcp_rmem", stdin=f"{size} {size} {size}")

    def limit_uplink(self, bytes_per_second: int, queue_seconds: float) -> None:
        """Limits the rate of outgoing frames, headers included, with a drop-tail queue."""
        # A burst of 4 ms makes up for late timers. The second bucket makes tbf split GSO packets into frames.
        burst, limit = int(bytes_per_second * 0.004), int(bytes_per_second * queue_seconds)
        bucket = f"rate {bytes_per_second * 8}bit burst {burst} limit {limit} peakrate 1gbit mtu {FRAME_BYTES}"
        self.run(f"tc qdisc add dev {INTERFACE} root tbf {bucket}")

    def udp_sockets(self) -> int:
        return len(self.run("ss --udp --all --numeric --no-header").splitlines())


class Network:
    """A LAN without a route to anywhere else. Its bridge has a namespace of its own."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.switch = Namespace(cleanup)
        self.switch.configure(f"link add name {BRIDGE} up type bridge")
        self._numbers = count(1)

    def add_host(self) -> Host:
        number = next(self._numbers)
        host = Host(self.switch, f"n{number}", f"10.0.0.{number}")
        host.join_bridge(BRIDGE)
        host.add_addresses([host.ip])
        return host
