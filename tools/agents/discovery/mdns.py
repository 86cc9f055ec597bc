"""Agents that find each other with `--discover`, and Avahi's view of them."""

import shutil
import time
from pathlib import Path

from ..testbed.agent import Agent
from ..testbed.cluster import Cluster, Setup, new_cluster
from ..testbed.network import Host
from ..testbed.report import Report
from ..testbed.system import run, wait_for, wait_until

NODES = 5
MAX_SECONDS = 5
SERVICE = "_gossip._udp"

# The daemons get their own /run for their sockets, and their own PID namespace, so that both end with the scenario.
AVAHI = """
mount -t tmpfs none /run
mkdir /run/dbus
dbus-daemon --system --fork
exec avahi-daemon --no-chroot --no-drop-root --no-rlimits
"""


def mdns(setup: Setup, report: Report) -> None:
    """Five agents with --discover form a cluster within 5 s, another stays apart, and Avahi lists them all."""
    with new_cluster(setup, 0, with_keyring=True) as cluster:
        orders = new_agents(cluster, NODES, "orders")
        billing = new_agents(cluster, 2, "billing")
        agents = orders + billing
        start = time.monotonic()
        for agent in agents:
            agent.spawn()
        for agent in agents:
            agent.attach()
        wait_for("the cluster", orders, lambda agent: agent.members() >= names(orders))
        report.at_most("five agents list each other", time.monotonic() - start, MAX_SECONDS, "s")
        wait_for("readiness", agents, lambda agent: agent.call("GET", "/v1/info")["ready"])
        report.note(f"all agents are ready after {time.monotonic() - start:.2f} s")
        mixed = [agent.name for members in (orders, billing) for agent in members if agent.members() != names(members)]
        report.none("agents that do not list exactly their own cluster", mixed)

        if not shutil.which("avahi-browse"):
            report.note("SKIPPED: Avahi is not installed")
            return
        avahi = Avahi(cluster.network.add_host(), cluster.folder / "avahi.log")
        wait_until("Avahi's list", lambda: avahi.browse() == addresses(agents))
        report.check(True, f"avahi-browse lists {len(agents)} agents with their addresses")

        agents.pop().leave()
        wait_until("the goodbye", lambda: avahi.browse() == addresses(agents), timeout=10)
        report.check(True, "Avahi drops an agent that has left")


def new_agents(cluster: Cluster, count: int, name: str) -> list[Agent]:
    return [cluster.new_agent(["--discover", f"--cluster={name}"]) for _ in range(count)]


def names(agents: list[Agent]) -> set[str]:
    return {agent.name for agent in agents}


def addresses(agents: list[Agent]) -> set[str]:
    return {agent.address for agent in agents}


class Avahi:
    """An Avahi daemon with a system bus of its own."""

    def __init__(self, host: Host, log: Path) -> None:
        unshare = ["unshare", "--mount", "--pid", "--kill-child"]
        self.process = host.spawn(*unshare, "sh", "-ec", AVAHI, log=log)
        wait_until("Avahi", lambda: "Server startup complete" in log.read_text())

    def browse(self) -> set[str]:
        """Returns the address of each instance."""
        enter = ["nsenter", "--net", "--mount", f"--target={self.process.pid}"]
        output = run(*enter, "avahi-browse", "--parsable", "--resolve", "--terminate", "--no-db-lookup", SERVICE)
        resolved = [line.split(";") for line in output.splitlines() if line.startswith("=")]
        return {f"{fields[7]}:{fields[8]}" for fields in resolved}
