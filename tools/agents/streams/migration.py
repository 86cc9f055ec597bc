"""A running cluster moves from the last release, on UDP, to TLS."""

import time

from ..testbed.cluster import Cluster, Setup, new_cluster
from ..testbed.report import Report
from ..testbed.system import repeating
from . import NODES
from .capture import Capture
from .workload import Workload, members_without

# Every key and message of a sample contains this text.
MARKER = "plaintext-marker"


def migration(setup: Setup, report: Report) -> None:
    """Three rolling restarts from UDP to TLS lose no member or key, and leave no UDP socket or plaintext."""
    with new_cluster(setup, NODES, transport="udp") as cluster:
        agents = cluster.agents
        capture = Capture(cluster.network, cluster.folder)
        for agent in agents:
            agent.program = setup.released_agent
        cluster.start()
        before = sample_traffic(cluster, "before", report)

        keys: dict[str, str] = {}
        tls_flags = {agent: agent.flags + cluster.authority.issue().flags() for agent in agents}
        for mode in "send", "receive", "off":
            start = time.monotonic()
            for agent, neighbour in zip(agents, agents[1:] + agents[:1]):
                # One key is written just before its writer leaves, and one while that agent is away.
                last_words, missed = f"kept/{mode}/by-{agent}", f"kept/{mode}/without-{agent}"
                keys |= {last_words: mode, missed: mode}
                agent.set_key(last_words, mode)
                agent.leave()
                neighbour.set_key(missed, mode)
                agent.program, agent.flags = setup.agent, [*tls_flags[agent], f"--udp={mode}"]
                agent.insecure = mode != "off"
                agent.start()
                cluster.wait_until_converged()
            report.none(f"--udp {mode}: members that lack one of {len(keys)} keys", members_without(keys, agents))
            report.note(f"--udp {mode}: {NODES} restarts took {time.monotonic() - start:.0f} s")

        after = sample_traffic(cluster, "after", report)
        report.none("deaths", cluster.named_in("member-failed"))
        report.note(f"members suspected: {len(cluster.named_in('member-suspected'))}")
        report.none("UDP sockets afterwards", sum(agent.host.udp_sockets() for agent in agents))

        capture.stop()
        # The control: the same analysis must find the plaintext of the old cluster.
        markers = capture.traffic(*before).other.count(MARKER.encode())
        report.check(markers > 0, f"readable markers before: {markers:,}")
        traffic = capture.traffic(*after)
        report.check(len(traffic.tls) > 0, f"bytes in TLS records afterwards: {len(traffic.tls):,}")
        report.none("bytes outside TLS records afterwards", len(traffic.other))
        report.none("readable markers afterwards", (traffic.tls + traffic.other).count(MARKER.encode()))


def sample_traffic(cluster: Cluster, label: str, report: Report) -> tuple[float, float]:
    """Sends datagrams and stream frames that contain the marker. Returns the period's start and end."""
    start = time.time()
    workload = Workload(cluster.agents, prefix=f"{MARKER}-{label}")
    key, value = f"large-{label}", MARKER * 4000
    cluster.agents[0].set_key(key, value)
    with repeating(workload.step, pause=0.2):
        time.sleep(10)
    incomplete = members_without(workload.keys | {key: value}, cluster.agents) + workload.members_without_all_messages()
    report.none(f"{label}: members that lack a key or a message", incomplete)
    return start, time.time()
