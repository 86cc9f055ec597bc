"""Two sites, each with a router that counts and drops packets.

host 0 ─┐                          ┌─ host 1
host 2 ─┼─ router ─ link ─ router ─┼─ host 3
host 4 ─┘                          └─ host 5"""

import json
from contextlib import ExitStack

from ..testbed.namespaces import Namespace
from ..testbed.network import INTERFACE, PORT_PREFIX, Host
from ..testbed.system import concurrently

# Only the sender's router filters a packet, so each packet is counted once and risks random loss once.
FIREWALL = f"""table ip site {{
    counter sent {{}}
    chain faults {{}}
    chain first_hop {{ type filter hook forward priority 0; iifname "{PORT_PREFIX}*" counter name sent jump faults; }}
}}"""

# A match is an nftables expression that selects packets.
EVERYTHING = ""


def entering(hosts: list[Host]) -> str:
    return f"ip daddr {_ip_set(hosts)} ip saddr != {_ip_set(hosts)}"


def leaving(hosts: list[Host]) -> str:
    return f"ip saddr {_ip_set(hosts)} ip daddr != {_ip_set(hosts)}"


def _ip_set(hosts: list[Host]) -> str:
    return "{" + ",".join(host.ip for host in hosts) + "}"


class Router(Namespace):
    """The router of a site, with a point-to-point link to each of its hosts."""

    def __init__(self, site: int, cleanup: ExitStack) -> None:
        super().__init__(cleanup)
        self._subnet = f"10.77.{site}"
        self.ip = f"{self._subnet}.254"
        self.hosts: list[Host] = []
        self.enable_forwarding()
        self.nft(FIREWALL)

    def add_host(self, name: str) -> Host:
        host = Host(self, name, f"{self._subnet}.{len(self.hosts) + 1}")
        self.configure(f"address add {self.ip} peer {host.ip} dev {host.port}")
        host.configure(*_default_route(INTERFACE, host.ip, gateway=self.ip))
        self.hosts.append(host)
        return host

    def bytes_sent(self) -> int:
        listing = json.loads(self.run("nft --json list counter ip site sent"))
        return int(listing["nftables"][-1]["counter"]["bytes"])


class Sites:
    """The hosts of one cluster, without a route to anywhere else."""

    def __init__(self, size: int, cleanup: ExitStack) -> None:
        west = Router(0, cleanup)
        east = Router(1, cleanup)
        west.configure(f"link add wan type veth peer wan netns {east.netns}")
        for router, other in (west, east), (east, west):
            router.configure("link set lo up", "link set wan up", *_default_route("wan", router.ip, gateway=other.ip))
        self._routers = west, east
        self.hosts = [self._routers[index % 2].add_host(f"n{index}") for index in range(size)]
        self.sites = west.hosts, east.hosts

    def drop(self, *matches: str) -> None:
        """Silently drops the packets that satisfy any of the matches, until `heal`."""
        rules = "; ".join(f"add rule ip site faults {match} drop" for match in matches)
        concurrently(lambda router: router.nft(rules), self._routers)

    def heal(self) -> None:
        concurrently(lambda router: router.nft("flush chain ip site faults"), self._routers)

    def limit_link(self, kbit_per_second: int) -> None:
        """Limits each direction of the link between the sites, with a queue of 500 ms."""
        command = f"tc qdisc add dev wan root tbf rate {kbit_per_second}kbit burst 4kb latency 500ms"
        concurrently(lambda router: router.run(command), self._routers)

    def bytes_sent(self) -> int:
        """Returns the IP bytes that all hosts have sent, including dropped packets."""
        return sum(concurrently(Router.bytes_sent, self._routers))


def _default_route(interface: str, ip: str, gateway: str) -> list[str]:
    """Returns the `ip` commands for one end of a point-to-point link."""
    return [f"address add {ip} peer {gateway} dev {interface}", f"route add default via {gateway}"]
