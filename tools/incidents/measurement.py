"""Takes a gossip cluster and a Serf cluster through one incident at the same time."""

import asyncio
import math
from dataclasses import dataclass, field
from random import Random
from time import monotonic

from cluster import Cluster
from incidents import CONTROL, Incident
from namespaces import Failure
from products import Gossip, Product, Serf
from results import Comparison, Result

WARM_UP_SECONDS = 10
LIMIT_SECONDS = 120
HOLD_SECONDS = 15
POLL_SECONDS = 0.1
MAX_LAG_SECONDS = 1
VERIFIED_LOGS = 3


@dataclass(frozen=True)
class Setup:
    """What all incidents of a run share."""

    agent: Gossip
    old_agent: Gossip
    old_share: float
    seed: int
    # Only one incident creates its clusters at a time, to limit the load on those that are being measured.
    creating: asyncio.Lock = field(default_factory=asyncio.Lock)

    def gossip_agents(self, nodes: int) -> list[Product]:
        """Returns a cluster's agents, with the old ones evenly spaced, so that both sites get the same share."""
        count = round(nodes * self.old_share)
        old = {number * nodes // count for number in range(count)}
        return [self.old_agent if index in old else self.agent for index in range(nodes)]


class Trial:
    """One cluster during one incident."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._observer = cluster.observer
        self._deadline = monotonic() + LIMIT_SECONDS
        self._last_step = math.inf
        self._bytes_before = 0

    async def play(self, incident: Incident) -> None:
        self._bytes_before = await self._cluster.network.bytes_sent()
        self._observer.reset_counts()
        await incident.script(self._cluster)
        self._last_step = monotonic()

    def is_over(self) -> bool:
        return monotonic() >= min(self._recovered_at(), self._deadline) + HOLD_SECONDS

    async def result(self) -> Result:
        has_recovered = self._observer.right_since <= self._deadline
        return Result(
            seconds=round(self._recovered_at() - self._last_step, 1) if has_recovered else None,
            false_deaths=self._observer.false_deaths,
            other_deaths=self._observer.other_deaths,
            bytes_sent=await self._cluster.network.bytes_sent() - self._bytes_before,
        )

    def _recovered_at(self) -> float:
        return max(self._observer.right_since, self._last_step)


async def measure(incident: Incident, setup: Setup) -> Comparison:
    # With equal seeds, the incident affects the same members of both clusters.
    seed = f"{setup.seed} {incident.name}"
    clusters = [
        Cluster(f"gossip-{incident.name}", setup.gossip_agents(incident.nodes), Random(seed)),
        Cluster(f"serf-{incident.name}", [Serf()] * incident.nodes, Random(seed)),
    ]
    try:
        async with setup.creating:
            await asyncio.gather(*(cluster.create() for cluster in clusters))
        # The fraction varies where in a probe interval the incident begins.
        await _warm_up(clusters, WARM_UP_SECONDS + Random(setup.seed).random())
        trials = [Trial(cluster) for cluster in clusters]
        lag = await _play(trials, incident)
        gossip, serf = await asyncio.gather(*(trial.result() for trial in trials))
        comparison = Comparison(incident, setup.seed, gossip, serf, round(lag, 2))
        await _verify(clusters, comparison)
        return comparison
    finally:
        for cluster in clusters:
            await cluster.stop(cluster.running())


async def _warm_up(clusters: list[Cluster], seconds: float) -> None:
    """Waits until all member lists have been right for some time."""
    deadline = monotonic() + LIMIT_SECONDS
    while late := [cluster for cluster in clusters if monotonic() < cluster.observer.right_since + seconds]:
        if monotonic() > deadline:
            raise Failure(f"the cluster {late[0].name} does not form")
        await asyncio.sleep(POLL_SECONDS)


async def _play(trials: list[Trial], incident: Incident) -> float:
    """Plays an incident until all trials are over. Returns the longest scheduling delay."""
    scripts = [asyncio.create_task(trial.play(incident)) for trial in trials]
    lag = 0.0
    try:
        while not all(trial.is_over() for trial in trials):
            due = monotonic() + POLL_SECONDS
            await asyncio.sleep(POLL_SECONDS)
            lag = max(lag, monotonic() - due)
            if lag > MAX_LAG_SECONDS:
                raise Failure(f"the machine is overloaded (lag {lag:.1f} s): lower --jobs")
        if not all(script.done() for script in scripts):
            raise Failure("the incident's steps did not finish in time")
        await asyncio.gather(*scripts)
        return lag
    finally:
        for script in scripts:
            script.cancel()
        await asyncio.wait(scripts)


async def _verify(clusters: list[Cluster], comparison: Comparison) -> None:
    """Fails if the figures cannot be trusted, for example because a log format has changed."""
    for cluster in clusters:
        for host in cluster.running()[:VERIFIED_LOGS]:
            await cluster.verify_log(host)
    survivors = comparison.incident.nodes - 1
    counted = comparison.gossip.false_deaths, comparison.serf.false_deaths
    if comparison.incident.name == CONTROL and counted != (survivors, survivors):
        raise Failure(f"expected {survivors} false deaths each, but counted {counted}")
