"""Failure detection and recovery: crashes, packet loss and a partition."""

import random
import statistics
import time
from contextlib import ExitStack

from ..testbed.agent import Agent
from ..testbed.cluster import Cluster, Setup, new_cluster
from ..testbed.network import at_random
from ..testbed.report import Report
from ..testbed.system import repeating, wait_for
from . import NODES
from .workload import Workload

CRASHES = 21
CRASHES_UNDER_LOSS = 9
LOSS_PERCENT = 5
LOSS_SECONDS = 30 * 60
PARTITION_SECONDS = 5 * 60


def crash(setup: Setup, report: Report) -> None:
    """All members detect a crash within 4 s (median), whether the host resets its connections or goes silent."""
    with new_cluster(setup, NODES) as cluster:
        cluster.start()
        for label, silent in ("process", False), ("host", True):
            times = [time_crash(cluster, victim, silent) for victim in random.sample(cluster.agents, CRASHES)]
            report.at_most(f"all members detect a {label} crash, median of {CRASHES}", statistics.median(times), 4, "s")
            report.note(f"in order: {' '.join(f'{seconds:.1f}' for seconds in times)} s")


def time_crash(cluster: Cluster, victim: Agent, silent: bool) -> float:
    """Returns the time until the last survivor marks the victim as dead, and then restarts the victim."""
    survivors = [agent for agent in cluster.agents if agent is not victim]
    cluster.wait_until_converged()
    time.sleep(random.uniform(3, 4))  # at a random phase of the probes

    def notices(agent: Agent) -> list[float]:
        deaths = [event for event in agent.events("member-failed") if event["member"]["name"] == victim.name]
        return [delay for event in deaths if (delay := event["time"] / 1000 - crashed_at) > 0]

    with ExitStack() as outage:
        if silent:
            outage.enter_context(victim.host.unplugged())
        crashed_at = time.time()
        victim.crash()
        wait_for(f"the death of {victim}", survivors, lambda agent: bool(notices(agent)))
    slowest = max(notices(agent)[0] for agent in survivors)
    victim.start()
    return slowest


def loss(setup: Setup, report: Report) -> None:
    """30 minutes of 5% packet loss cause no false positives."""
    with new_cluster(setup, NODES) as cluster, ExitStack() as firewall:
        cluster.start()
        for agent in cluster.agents:
            agent.host.disable_gso()
            firewall.enter_context(agent.host.dropping(at_random(LOSS_PERCENT)))
        workload = Workload(cluster.agents)
        with repeating(workload.step, pause=1):
            time.sleep(LOSS_SECONDS)
        report.none(
            f"members that lack one of {len(workload.messages)} messages", workload.members_without_all_messages()
        )
        report.none("members that lack a key", workload.members_without_all_keys())
        report.none(f"false deaths in {LOSS_SECONDS} s", cluster.named_in("member-failed"))
        report.note(f"suspicions: {cluster.total('gossip_detector_suspicions_raised_total')}")
        report.note(f"dropped packets: {sum(agent.host.dropped() for agent in cluster.agents):,}")

        victims = random.sample(cluster.agents, CRASHES_UNDER_LOSS)
        median = statistics.median(time_crash(cluster, victim, silent=True) for victim in victims)
        report.note(f"all members detect a host crash at this loss rate, median of {len(victims)}: {median:.2f} s")


def partition(setup: Setup, report: Report) -> None:
    """The cluster recovers within 15 s after a 5-minute partition heals."""
    with new_cluster(setup, NODES) as cluster:
        cluster.start()
        cluster.wait_until_converged()
        left, right = cluster.agents[: NODES // 2], cluster.agents[NODES // 2 :]
        workload = Workload(cluster.agents)
        with ExitStack() as firewall:
            for side, other in (left, right), (right, left):
                sources = ", ".join(agent.host.ip for agent in other)
                for agent in side:
                    firewall.enter_context(agent.host.dropping(f"ip saddr {{ {sources} }}"))
            with repeating(workload.step, pause=1):
                time.sleep(PARTITION_SECONDS)
            views = [(agent, side) for side in (left, right) for agent in side]
            wrong = [agent.name for agent, side in views if agent.members() != {member.name for member in side}]
            report.none("members that do not see exactly their own side as up", wrong)
            healed_at = time.monotonic()
        cluster.wait_until_whole(timeout=300)
        report.at_most(f"recovery from a {PARTITION_SECONDS} s partition", time.monotonic() - healed_at, 15, "s")
        report.none("members that lack a key of the other side", workload.members_without_all_keys())
        report.at_most("all members have all keys", time.monotonic() - healed_at, 15, "s")
