"""The incidents, and the faults that they consist of."""

import math
from asyncio import gather, sleep
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from signal import SIGCONT, SIGINT, SIGKILL, SIGSTOP, Signals

from cluster import Cluster
from namespaces import Host
from network import EVERYTHING, at_random, entering, leaving

Script = Callable[[Cluster], Awaitable[None]]
Fault = Callable[[Cluster, list[Host], float], Awaitable[None]]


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
async def control(cluster: Cluster) -> None:
    """Tests the measurement itself: each survivor must report exactly one false death."""
    victim = cluster.members[:1]
    cluster.send_signal(victim, SIGKILL)
    await sleep(30)
    await cluster.stop(victim)


@incident("One agent is killed")
async def kill_one(cluster: Cluster) -> None:
    await cluster.stop(cluster.members[:1])


@incident("All agents but one are killed")
async def kill_all_but_one(cluster: Cluster) -> None:
    await cluster.stop(cluster.members[1:])


@incident("Half of the hosts lose power")
async def power_off_half(cluster: Cluster) -> None:
    await power_off(cluster, cluster.members[::2])


@incident("Agents leave and restart, one at a time")
async def rolling_restart(cluster: Cluster) -> None:
    for host in cluster.members[:12]:
        await restart(cluster, [host], SIGINT)


@incident("All agents are killed and restarted")
async def restart_all(cluster: Cluster) -> None:
    await restart(cluster, cluster.members, SIGKILL)


@incident("One agent pauses for 3 s")
async def pause_3s(cluster: Cluster) -> None:
    await pause(cluster, cluster.members[:1], seconds=3)


@incident("One agent pauses for 5 s")
async def pause_5s(cluster: Cluster) -> None:
    await pause(cluster, cluster.members[:1], seconds=5)


@incident("One agent pauses for 10 s, three times")
async def pause_3_times(cluster: Cluster) -> None:
    await flap(cluster, pause)


@incident("All agents pause for 20 s")
async def pause_all_20s(cluster: Cluster) -> None:
    await pause(cluster, cluster.members, seconds=20)


@incident("One host freezes for 5 s")
async def freeze_host_5s(cluster: Cluster) -> None:
    victim = cluster.members[:1]
    await gather(pause(cluster, victim, seconds=5), cut(cluster, victim, seconds=5))


@incident("The whole network fails for 3 s")
async def blackout_3s(cluster: Cluster) -> None:
    await drop(cluster, EVERYTHING, seconds=3)


@incident("The whole network fails for 15 s")
async def blackout_15s(cluster: Cluster) -> None:
    for host in cluster.members:
        cluster.observer.excuse([host], seconds=15)
    await drop(cluster, EVERYTHING, seconds=15)


@incident("20% of packets are lost for 60 s")
async def loss_20_percent(cluster: Cluster) -> None:
    await drop(cluster, at_random(percent=20), seconds=60)


@incident("One host receives nothing for 30 s")
async def one_way_loss(cluster: Cluster) -> None:
    victim = cluster.members[:1]
    cluster.observer.excuse(victim, seconds=30)
    await drop(cluster, entering(victim), seconds=30)


@incident("One host is cut off for 10 s, three times")
async def cut_3_times(cluster: Cluster) -> None:
    await flap(cluster, cut)


@incident("A quarter of the hosts are partitioned for 30 s")
async def minority_partition(cluster: Cluster) -> None:
    size = max(2, len(cluster.members) // 4)
    await cut(cluster, cluster.members[:size], seconds=30)


@incident("A host loses power 3 s after a 4 s partition")
async def crash_after_split(cluster: Cluster) -> None:
    await cut(cluster, cluster.members[::3], seconds=4)
    await sleep(3)
    await power_off(cluster, cluster.members[1:2])


@incident("A host loses power 3 s after the link between two sites has flapped for 30 s")
async def crash_after_flaps(cluster: Cluster) -> None:
    for gap in 2.5, 2.5, 2.5, 2.5, 3:
        await cut(cluster, cluster.network.sites[0], seconds=4)
        await sleep(gap)
    await power_off(cluster, cluster.members[:1])


@incident("A 512 kbit/s link between two sites fails for 30 s", nodes=40)
async def split_slow_link(cluster: Cluster) -> None:
    await cluster.network.limit_link(kbit_per_second=512)
    await cut(cluster, cluster.network.sites[0], seconds=30)


async def drop(cluster: Cluster, *matches: str, seconds: float) -> None:
    await cluster.network.drop(*matches)
    await sleep(seconds)
    await cluster.network.heal()


async def cut(cluster: Cluster, group: list[Host], seconds: float) -> None:
    """Partitions a group from the other members. Deaths across the partition are not false."""
    cluster.observer.excuse(group, seconds)
    await drop(cluster, entering(group), leaving(group), seconds=seconds)


async def power_off(cluster: Cluster, group: list[Host]) -> None:
    cluster.observer.excuse(group, math.inf)
    await cluster.network.drop(entering(group), leaving(group))
    await cluster.stop(group)


async def pause(cluster: Cluster, group: list[Host], seconds: float) -> None:
    """Suspends agents, while the kernel still accepts their connections."""
    cluster.send_signal(group, SIGSTOP)
    await sleep(seconds)
    cluster.send_signal(group, SIGCONT)


async def flap(cluster: Cluster, fault: Fault) -> None:
    """Applies a fault to one member three times, each time for long enough to justify its death."""
    victim = cluster.members[:1]
    seconds = 10
    for gap in 10, 25, 0:
        cluster.observer.excuse(victim, seconds)
        await fault(cluster, victim, seconds)
        await sleep(gap)


async def restart(cluster: Cluster, group: list[Host], signal: Signals) -> None:
    await sleep(2)
    await cluster.stop(group, signal)
    for host in group:
        await cluster.start(host)
