"""The cost of an idle agent, compared with the released agent."""

import time
from contextlib import ExitStack
from dataclasses import replace
from statistics import mean

from ..testbed.cluster import Cluster, Setup, new_cluster
from ..testbed.report import Report

# An agent's timers vary by several percent with its id, so average over many agents.
NODES = 20
WARM_UP_SECONDS = 20
SECONDS = 120
MAX_GROWTH_PERCENT = 10
VARIANTS = {
    "plain": ["--tag=api=8080"],
    "DNS and HTTP": ["--tag=api=8080", "--dns=127.0.0.1:8600", "--http=127.0.0.1:7980"],
}


def idle(setup: Setup, report: Report) -> None:
    """An idle agent in a cluster of 20 uses at most 10% more CPU time and memory than the released agent."""
    setups = setup, replace(setup, agent=setup.released_agent)
    # All clusters run concurrently, so that the machine's load affects them equally.
    with ExitStack() as cleanup:
        pairs = {
            variant: [cleanup.enter_context(new_cluster(side, NODES, *flags)) for side in setups]
            for variant, flags in VARIANTS.items()
        }
        clusters = [cluster for pair in pairs.values() for cluster in pair]
        for cluster in clusters:
            cluster.start()
        time.sleep(WARM_UP_SECONDS)
        before = {cluster: cpu_seconds(cluster) for cluster in clusters}
        time.sleep(SECONDS)
        cpu = {cluster: (cpu_seconds(cluster) - before[cluster]) / SECONDS * 1e6 for cluster in clusters}
        for variant, (present, released) in pairs.items():
            compare(f"{variant}: CPU", cpu[present], cpu[released], "µs/s", report)
            for field in "Rss", "Pss":
                compare(f"{variant}: {field.upper()}", kib(present, field), kib(released, field), "KiB", report)


def cpu_seconds(cluster: Cluster) -> float:
    return mean(agent.cpu_seconds() for agent in cluster.agents)


def kib(cluster: Cluster, field: str) -> float:
    return mean(agent.memory(field) for agent in cluster.agents) / 1024


def compare(label: str, present: float, released: float, unit: str, report: Report) -> None:
    label = f"{label} per agent, {present:,.0f} against {released:,.0f} {unit}"
    report.at_most(label, (present / released - 1) * 100, MAX_GROWTH_PERCENT, "% more")
