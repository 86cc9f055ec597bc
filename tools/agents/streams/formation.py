"""A cluster forms and works without UDP."""

import re
import secrets
import time
from contextlib import ExitStack

from ..testbed.agent import Agent
from ..testbed.api import Refused
from ..testbed.cluster import Setup, new_cluster
from ..testbed.report import Report
from ..testbed.system import stragglers
from . import MIB, NODES
from .workload import Workload, members_without


def formation(setup: Setup, report: Report) -> None:
    """With UDP blocked, the cluster forms within 3 s, and keys, messages, queries and a 1 MiB value arrive."""
    with new_cluster(setup, NODES, "--handler=query:ping=echo pong") as cluster, ExitStack() as firewall:
        agents = cluster.agents
        if cluster.transport != "udp":
            for agent in agents:
                firewall.enter_context(agent.host.dropping("meta l4proto udp"))
        start = time.monotonic()
        cluster.start()
        report.at_most(f"time to form a cluster of {NODES}, from the first start", time.monotonic() - start, 3, "s")

        workload = Workload(agents)
        for _ in agents:
            workload.step()
        report.none("members that lack a key", workload.members_without_all_keys())
        report.none("members that lack a message", workload.members_without_all_messages())

        answers = agents[-1].query("ping")
        report.check(list(answers.values()) == ["pong\n"] * NODES, f"responses to a query: {len(answers)} of {NODES}")

        value = set_largest_value(agents[-1], "large")
        late = members_without({"large": value}, agents)
        report.none(f"members that lack a value of {len(value):,} bytes, the API's limit", late)

        payload = secrets.token_hex(MIB // 2)
        topics = [agent.subscribe("large") for agent in agents]
        agents[-1].publish("large", payload)
        deaf = stragglers(topics, lambda topic: topic.payloads() == [payload], timeout=30)
        report.none(f"members that lack a message of {len(payload):,} bytes", len(deaf))
        report.note(f"UDP packets at the firewall: {sum(agent.host.dropped() for agent in agents)}")


def set_largest_value(agent: Agent, key: str) -> str:
    """Sets a value of 1 MiB, less the headers that must fit into the same frame. The agent's error names the limit."""
    value = secrets.token_hex(MIB // 2)
    try:
        agent.set_key(key, value)
    except Refused as error:
        limit = re.search(r"limit\D*(\d+)", str(error))
        if not limit or int(limit[1]) < MIB - 1024:
            raise
        value = value[: int(limit[1])]
        agent.set_key(key, value)
    return value
