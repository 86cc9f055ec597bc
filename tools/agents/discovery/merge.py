"""Two groups with `--discover` that boot together, and whose link comes up later."""

import time

from ..testbed.agent import Agent
from ..testbed.cluster import Setup, new_cluster
from ..testbed.network import BRIDGE
from ..testbed.report import Report
from ..testbed.system import stragglers, wait_for

GROUP = 50
MAX_SECONDS = 30
# Every agent has become ready and finished its next round by then, so only the shared searches remain.
IDLE_SECONDS = 15
# Polling 100 agents more often would take the CPU from them.
POLL_SECONDS = 0.5


def merge(setup: Setup, report: Report) -> None:
    """Two groups of 50 agents that booted together merge within 30 s of their link coming up, by mDNS alone."""
    with new_cluster(setup, 0, with_keyring=True) as cluster:
        agents = [cluster.new_agent(["--discover", "--cluster=racks"]) for _ in range(2 * GROUP)]
        switch = cluster.network.switch
        switch.configure("link add name rack up type bridge", "link add name near up type veth peer name far")
        switch.configure(f"link set near master {BRIDGE}", "link set far master rack")
        for agent in agents[GROUP:]:
            agent.host.join_bridge("rack")
        start = time.monotonic()
        for agent in agents:
            agent.spawn()
        wait_for("the control sockets", agents, lambda agent: agent.socket.exists())
        wait_for("two ready groups", agents, lambda agent: is_ready_among(agent, GROUP), timeout=120)
        report.note(f"both groups are ready after {time.monotonic() - start:.2f} s")
        time.sleep(IDLE_SECONDS)

        switch.configure("link set far up")
        start = time.monotonic()
        late = stragglers(agents, lambda agent: is_ready_among(agent, len(agents)), 4 * MAX_SECONDS, POLL_SECONDS)
        report.at_most(f"all {len(agents)} agents list each other", time.monotonic() - start, MAX_SECONDS, "s")
        report.none("agents that miss a member", [agent.name for agent in late])


def is_ready_among(agent: Agent, size: int) -> bool:
    info = agent.call("GET", "/v1/info")
    return bool(info["ready"] and info["members"].get("up") == size)
