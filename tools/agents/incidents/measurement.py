"""Takes a gossip cluster and a Serf cluster through one incident at the same time."""

import math
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from threading import Event, Lock
from time import monotonic

from ..testbed.system import Failure, concurrently
from .cluster import ObservedCluster
from .incidents import CONTROL, Incident
from .products import Gossip, ProductFactory, Serf
from .results import Comparison, Result

WARM_UP_SECONDS = 10
LIMIT_SECONDS = 120
HOLD_SECONDS = 15
POLL_SECONDS = 0.1
MAX_LAG_SECONDS = 1
VERIFIED_LOGS = 3


@dataclass(frozen=True)
class Benchmark:
    """What all incidents of a run share."""

    agent: Path
    old_agent: Path
    old_share: float
    seed: int
    # Only one incident creates its clusters at a time, to limit the load on those that are being measured.
    creating: Lock = field(default_factory=Lock)
    aborted: Event = field(default_factory=Event)

    def pause(self) -> None:
        """Waits for one polling interval. Fails as soon as the run is aborted."""
        if self.aborted.wait(POLL_SECONDS):
            raise Failure("the run was aborted")

    def gossip_agents(self, nodes: int) -> list[ProductFactory]:
        """Returns a cluster's agents, with the old ones evenly spaced, so that both sites get the same share."""
        count = round(nodes * self.old_share)
        old = {number * nodes // count for number in range(count)}
        return [partial(Gossip, self.old_agent if index in old else self.agent) for index in range(nodes)]


class Trial:
    """One cluster during one incident."""

    def __init__(self, cluster: ObservedCluster) -> None:
        self.cluster = cluster
        self._observer = cluster.observer
        self._deadline = monotonic() + LIMIT_SECONDS
        self._last_step = math.inf
        self._bytes_before = 0

    def play(self, incident: Incident) -> None:
        self._bytes_before = self.cluster.network.bytes_sent()
        self._observer.reset_counts()
        incident.script(self.cluster)
        self._last_step = monotonic()

    def is_over(self) -> bool:
        return monotonic() >= min(self._recovered_at(), self._deadline) + HOLD_SECONDS

    def result(self) -> Result:
        has_recovered = self._observer.right_since <= self._deadline
        return Result(
            seconds=round(self._recovered_at() - self._last_step, 1) if has_recovered else None,
            false_deaths=self._observer.false_deaths,
            other_deaths=self._observer.other_deaths,
            bytes_sent=self.cluster.network.bytes_sent() - self._bytes_before,
        )

    def _recovered_at(self) -> float:
        return max(self._observer.right_since, self._last_step)


def measure(incident: Incident, benchmark: Benchmark) -> Comparison:
    # With equal seeds, the incident affects the same members of both clusters.
    seed = f"{benchmark.seed} {incident.name}"
    with ExitStack() as cleanup:
        with benchmark.creating:
            gossip_agents = benchmark.gossip_agents(incident.nodes)
            clusters = [
                ObservedCluster(f"gossip-{incident.name}", gossip_agents, Random(seed), cleanup),
                ObservedCluster(f"serf-{incident.name}", [Serf] * incident.nodes, Random(seed), cleanup),
            ]
            concurrently(ObservedCluster.start_all, clusters)
        _warm_up(clusters, benchmark)
        trials = [Trial(cluster) for cluster in clusters]
        lag = _play(trials, incident, benchmark)
        gossip, serf = concurrently(Trial.result, trials)
        comparison = Comparison(incident, benchmark.seed, gossip, serf, round(lag, 2))
        _verify(clusters, comparison)
        for cluster in clusters:
            # This also fails if a log was not read to its end.
            cluster.stop(cluster.running())
        return comparison


def _warm_up(clusters: list[ObservedCluster], benchmark: Benchmark) -> None:
    """Waits until all member lists have been right for some time."""
    # The fraction varies where in a probe interval the incident begins.
    seconds = WARM_UP_SECONDS + Random(benchmark.seed).random()
    deadline = monotonic() + LIMIT_SECONDS
    # Unlike `wait_for`, this polls a warm cluster again, because its lists may go wrong while the other one forms.
    while late := [cluster.name for cluster in clusters if monotonic() < cluster.observer.right_since + seconds]:
        if monotonic() > deadline:
            raise Failure(f"{' and '.join(late)} did not form within {LIMIT_SECONDS} s")
        benchmark.pause()


def _play(trials: list[Trial], incident: Incident, benchmark: Benchmark) -> float:
    """Plays an incident, with a thread for each cluster's script. Returns the lag."""
    with ThreadPoolExecutor(len(trials)) as pool:
        scripts = [pool.submit(trial.play, incident) for trial in trials]
        try:
            return _supervise(trials, scripts, benchmark)
        except BaseException:
            # Leaving the pool waits for the scripts, which could take another minute.
            for trial in trials:
                trial.cluster.abort()
            raise


def _supervise(trials: list[Trial], scripts: list[Future[None]], benchmark: Benchmark) -> float:
    """Waits until all trials are over, and fails as soon as a script does. Returns the lag."""
    lag = 0.0
    while not all(trial.is_over() for trial in trials):
        due = monotonic() + POLL_SECONDS
        benchmark.pause()
        scheduling_delay = monotonic() - due
        # The observer times an event when it handles it, so a backlog also distorts the figures.
        backlog = max(trial.cluster.backlog_seconds() for trial in trials)
        lag = max(lag, scheduling_delay, backlog)
        if lag > MAX_LAG_SECONDS:
            raise Failure(f"the machine is overloaded (lag {lag:.1f} s): lower --jobs")
        for script in scripts:
            if script.done():
                script.result()
    if not all(script.done() for script in scripts):
        raise Failure("the incident's steps did not finish in time")
    for script in scripts:
        script.result()
    return lag


def _verify(clusters: list[ObservedCluster], comparison: Comparison) -> None:
    """Fails if the figures cannot be trusted, for example because a log format has changed."""
    for cluster in clusters:
        for host in cluster.running()[:VERIFIED_LOGS]:
            cluster.verify_log(host)
    survivors = comparison.incident.nodes - 1
    counted = comparison.gossip.false_deaths, comparison.serf.false_deaths
    if comparison.incident.name == CONTROL and counted != (survivors, survivors):
        raise Failure(f"expected {survivors} false deaths each, but counted {counted}")
