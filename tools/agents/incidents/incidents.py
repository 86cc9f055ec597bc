"""The incidents, and the faults that they consist of. They wait with `cluster.sleep`, which an abort interrupts."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from signal import SIGCONT, SIGINT, SIGKILL, SIGSTOP, Signals

from ..testbed.network import Host, at_random
from ..testbed.system import concurrently
from .cluster import ObservedCluster
from .sites import EVERYTHING, entering, leaving

Script = Callable[[ObservedCluster], None]
Fault = Callable[[ObservedCluster, list[Host], float], None]


@dataclass(frozen=True)
class Incident:
    name: str
    description: str
    nodes: int
    script: Script


CONTROL = "control"
INCIDENTS: dict[str, Incident] = {}


def incident(description: str, nodes: int = 12) -> Callable[[Script], Script]:
    """Adds a function to `INCIDENTS`, under its name with hyphens."""

    def register(script: Script) -> Script:
        name = script.__name__.replace("_", "-")
        INCIDENTS[name] = Incident(name, description, nodes, script)
        return script

    return register


@incident("One agent is killed, but counts as healthy")
def control(cluster: ObservedCluster) -> None:
    """Tests the measurement itself: each survivor must report exactly one false death."""
    victim = cluster.members[:1]
    cluster.send_signal(victim, SIGKILL)
    cluster.sleep(30)
    cluster.stop(victim)


@incident("One agent is killed")
def kill_one(cluster: ObservedCluster) -> None:
    cluster.stop(cluster.members[:1])


@incident("All agents but one are killed")
def kill_all_but_one(cluster: ObservedCluster) -> None:
    cluster.stop(cluster.members[1:])


@incident("Half of the hosts lose power")
def power_off_half(cluster: ObservedCluster) -> None:
    power_off(cluster, cluster.members[::2])


@incident("Agents leave and restart, one at a time")
def rolling_restart(cluster: ObservedCluster) -> None:
    for host in cluster.members[:12]:
        restart(cluster, [host], SIGINT)


@incident("All agents are killed and restarted")
def restart_all(cluster: ObservedCluster) -> None:
    restart(cluster, cluster.members, SIGKILL)


@incident("One agent pauses for 3 s")
def pause_3s(cluster: ObservedCluster) -> None:
    pause(cluster, cluster.members[:1], seconds=3)


@incident("One agent pauses for 5 s")
def pause_5s(cluster: ObservedCluster) -> None:
    pause(cluster, cluster.members[:1], seconds=5)


@incident("One agent pauses for 10 s, three times")
def pause_3_times(cluster: ObservedCluster) -> None:
    flap(cluster, pause)


@incident("All agents pause for 20 s")
def pause_all_20s(cluster: ObservedCluster) -> None:
    pause(cluster, cluster.members, seconds=20)


@incident("One host freezes for 5 s")
def freeze_host_5s(cluster: ObservedCluster) -> None:
    victim = cluster.members[:1]
    concurrently(lambda fault: fault(cluster, victim, seconds=5), [pause, cut])


@incident("The whole network fails for 3 s")
def blackout_3s(cluster: ObservedCluster) -> None:
    drop(cluster, EVERYTHING, seconds=3)


@incident("The whole network fails for 15 s")
def blackout_15s(cluster: ObservedCluster) -> None:
    for host in cluster.members:
        cluster.observer.excuse([host], seconds=15)
    drop(cluster, EVERYTHING, seconds=15)


@incident("20% of packets are lost for 60 s")
def loss_20_percent(cluster: ObservedCluster) -> None:
    drop(cluster, at_random(percent=20), seconds=60)


@incident("One host receives nothing for 30 s")
def one_way_loss(cluster: ObservedCluster) -> None:
    victim = cluster.members[:1]
    cluster.observer.excuse(victim, seconds=30)
    drop(cluster, entering(victim), seconds=30)


@incident("One host is cut off for 10 s, three times")
def cut_3_times(cluster: ObservedCluster) -> None:
    flap(cluster, cut)


@incident("A quarter of the hosts are partitioned for 30 s")
def minority_partition(cluster: ObservedCluster) -> None:
    size = max(2, len(cluster.members) // 4)
    cut(cluster, cluster.members[:size], seconds=30)


@incident("A host loses power 3 s after a 4 s partition")
def crash_after_split(cluster: ObservedCluster) -> None:
    cut(cluster, cluster.members[::3], seconds=4)
    cluster.sleep(3)
    power_off(cluster, cluster.members[1:2])


@incident("A host loses power 3 s after the link between two sites has flapped for 30 s")
def crash_after_flaps(cluster: ObservedCluster) -> None:
    for gap in 2.5, 2.5, 2.5, 2.5, 3:
        cut(cluster, cluster.network.sites[0], seconds=4)
        cluster.sleep(gap)
    power_off(cluster, cluster.members[:1])


@incident("A 512 kbit/s link between two sites fails for 30 s", nodes=40)
def split_slow_link(cluster: ObservedCluster) -> None:
    cluster.network.limit_link(kbit_per_second=512)
    cut(cluster, cluster.network.sites[0], seconds=30)


def drop(cluster: ObservedCluster, *matches: str, seconds: float) -> None:
    cluster.network.drop(*matches)
    cluster.sleep(seconds)
    cluster.network.heal()


def cut(cluster: ObservedCluster, group: list[Host], seconds: float) -> None:
    """Partitions a group from the other members. Deaths across the partition are not false."""
    cluster.observer.excuse(group, seconds)
    drop(cluster, entering(group), leaving(group), seconds=seconds)


def power_off(cluster: ObservedCluster, group: list[Host]) -> None:
    cluster.observer.excuse(group, math.inf)
    cluster.network.drop(entering(group), leaving(group))
    cluster.stop(group)


def pause(cluster: ObservedCluster, group: list[Host], seconds: float) -> None:
    """Suspends agents, while the kernel still accepts their connections."""
    cluster.send_signal(group, SIGSTOP)
    cluster.sleep(seconds)
    cluster.send_signal(group, SIGCONT)


def flap(cluster: ObservedCluster, fault: Fault) -> None:
    """Applies a fault to one member three times, each time for long enough to justify its death."""
    victim = cluster.members[:1]
    seconds = 10
    for gap in 10, 25, 0:
        cluster.observer.excuse(victim, seconds)
        fault(cluster, victim, seconds)
        cluster.sleep(gap)


def restart(cluster: ObservedCluster, group: list[Host], signal: Signals) -> None:
    cluster.sleep(2)
    cluster.stop(group, signal)
    for host in group:
        cluster.start(host)
