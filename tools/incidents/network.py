"""Two sites, each with a router that counts and drops packets.

host 0 ─┐                          ┌─ host 1
host 2 ─┼─ router ─ link ─ router ─┼─ host 3
host 4 ─┘                          └─ host 5"""

import asyncio
import json

from namespaces import Host

# Only the sender's router filters a packet, so each packet is counted once and risks random loss once.
FIREWALL = """table ip site {
    counter sent {}
    chain faults {}
    chain first_hop { type filter hook forward priority 0; iifname "port*" counter name sent jump faults; }
}"""

# A match is an nftables expression that selects packets.
EVERYTHING = ""


def at_random(percent: int) -> str:
    return f"numgen random mod 100 < {percent}"


def entering(hosts: list[Host]) -> str:
    return f"ip daddr {_ip_set(hosts)} ip saddr != {_ip_set(hosts)}"


def leaving(hosts: list[Host]) -> str:
    return f"ip saddr {_ip_set(hosts)} ip daddr != {_ip_set(hosts)}"


def _ip_set(hosts: list[Host]) -> str:
    return "{" + ",".join(host.ip for host in hosts) + "}"


class Network:
    """The hosts of one cluster, without a route to anywhere else."""

    def __init__(self, name: str, size: int) -> None:
        self.hosts = [Host(f"{name}-{index}", f"10.77.{index % 2}.{index // 2 + 1}") for index in range(size)]
        self.sites = self.hosts[0::2], self.hosts[1::2]
        self._routers = [Host(f"{name}-router{site}", f"10.77.{site}.254") for site in (0, 1)]

    async def create(self) -> None:
        for host in self._routers + self.hosts:
            await host.create()
        west, east = self._routers
        await west.configure(f"link add wan type veth peer wan netns {east.namespace}")
        await _set_gateway(west, east)
        await _set_gateway(east, west)
        for router, hosts in zip(self._routers, self.sites):
            await _create_site(router, hosts)

    async def drop(self, *matches: str) -> None:
        """Silently drops the packets that satisfy any of the matches, until `heal`."""
        rules = "; ".join(f"add rule ip site faults {match} drop" for match in matches)
        await self._on_routers("nft", rules)

    async def heal(self) -> None:
        await self._on_routers("nft", "flush chain ip site faults")

    async def limit_link(self, kbit_per_second: int) -> None:
        """Limits each direction of the link between the sites, with a queue of 500 ms."""
        command = f"tc qdisc add dev wan root tbf rate {kbit_per_second}kbit burst 4kb latency 500ms"
        await self._on_routers(*command.split())

    async def bytes_sent(self) -> int:
        """Returns the IP bytes that all hosts have sent, including dropped packets."""
        counters = await self._on_routers("nft", "--json", "list counter ip site sent")
        return sum(json.loads(counter)["nftables"][-1]["counter"]["bytes"] for counter in counters)

    async def _on_routers(self, *command: str) -> list[str]:
        return await asyncio.gather(*(router.run(*command) for router in self._routers))


async def _create_site(router: Host, hosts: list[Host]) -> None:
    await router.run("tee", "/proc/sys/net/ipv4/ip_forward", stdin="1")
    await router.run("nft", FIREWALL)
    for number, host in enumerate(hosts):
        await router.configure(
            f"link add port{number} up type veth peer wan netns {host.namespace}",
            f"address add {router.ip} peer {host.ip} dev port{number}",
        )
        await _set_gateway(host, router)


async def _set_gateway(host: Host, gateway: Host) -> None:
    await host.configure(
        "link set lo up",
        "link set wan up",
        f"address add {host.ip} peer {gateway.ip} dev wan",
        f"route add default via {gateway.ip}",
    )
