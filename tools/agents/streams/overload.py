"""Resource exhaustion: a member that stops reading, and connections that send nothing."""

import signal
import sys
import time
from pathlib import Path

from ..testbed.agent import Agent
from ..testbed.cluster import Setup, new_cluster
from ..testbed.report import Report
from ..testbed.system import repeating
from . import KIB, MIB, NODES
from . import silent as silent_program

STALL_SECONDS = 30
SILENT_CONNECTIONS = 5000
SILENT_SECONDS = 30
# Too large for a datagram, so each response needs a new connection.
ANSWER_BYTES = 60_000


def stall(setup: Setup, report: Report) -> None:
    """When a member stops reading a busy topic, no other member is suspected, and its queue stays at 256 KiB."""
    if setup.transport == "udp":
        stall_one_of(NODES, setup, report)  # UDP has no queue to measure
        return
    # The gauge is the sum over an agent's streams, so only a cluster of two shows the stalled member's queue alone.
    report.at_most("2 members: peak of the queue", stall_one_of(2, setup, report) / KIB, 256, "KiB")
    peak = stall_one_of(NODES, setup, report)
    report.note(f"{NODES} members: peak of all the publisher's queues together: {peak / KIB:.0f} KiB")


def stall_one_of(size: int, setup: Setup, report: Report) -> int:
    """Suspends a member while another publishes. Returns the peak of the publisher's queued bytes."""
    with new_cluster(setup, size) as cluster:
        publisher, stalled = cluster.agents[0], cluster.agents[-1]
        # Otherwise the kernel would take the whole congestion window, and nothing would wait in the queue.
        stalled.host.limit_receive_buffers(16 * KIB)
        cluster.start()
        cluster.wait_until_converged()
        payload = "x" * (128 * KIB)
        published: list[int] = []
        queued = [0]

        def publish() -> None:
            publisher.publish("bulk", payload)
            published.append(len(payload))

        def sample() -> None:
            if cluster.transport != "udp":
                queued.append(publisher.metric("gossip_streams_queued_bytes"))

        with repeating(publish, pause=0):
            time.sleep(5)  # for the congestion window to open
            stalled.process.send_signal(signal.SIGSTOP)
            published.clear()
            with repeating(sample, pause=0.02):
                time.sleep(STALL_SECONDS)
        if size > 2:
            suspected = {*cluster.named_in("member-suspected"), *cluster.named_in("member-failed")}
            report.none(f"{size} members: others suspected", sorted(suspected - {stalled.name}))
            report.note(f"{size} members: published meanwhile: {sum(published) / STALL_SECONDS / 1e6:.1f} MB/s")
        return max(queued)


def silent(setup: Setup, report: Report) -> None:
    """5,000 silent connections to one agent: members are still served, and its memory is bounded."""
    # One source hits the per-source limit. Many sources hit the overall limit for non-members.
    for sources in 1, 250:
        flood_from(sources, setup, report)


def flood_from(sources: int, setup: Setup, report: Report) -> None:
    with new_cluster(setup, 5, f"--handler=query:large=yes | head -c {ANSWER_BYTES}") as cluster:
        cluster.start()
        cluster.wait_until_converged()
        target, member, *_, restarted = cluster.agents
        memory_before = target.peak_memory()

        stranger, log = cluster.network.add_host(), cluster.folder / "silent.log"
        ips = [f"10.0.1.{number + 1}" for number in range(sources)]
        stranger.add_addresses(ips)
        program = Path(silent_program.__file__)
        stranger.spawn(sys.executable, program, target.address, str(SILENT_CONNECTIONS), *ips, log=log)

        latencies: list[float | None] = []
        open_files: list[int] = []

        def probe() -> None:
            latencies.extend([time_query(member, target), time_query(target, member)])
            open_files.append(target.open_files())

        with repeating(probe, pause=0.5):
            time.sleep(SILENT_SECONDS / 2)
            # A restarted member has to open new streams, in competition with the silent connections.
            restarted.leave()
            restarted.start()
            cluster.wait_until_whole()
            latencies.append(time_query(restarted, target))
            time.sleep(SILENT_SECONDS / 2)

        label = f"{sources} source{'s' * (sources > 1)}"
        connected = int(log.read_text().split()[-1])
        report.check(connected >= SILENT_CONNECTIONS, f"{label}: silent connections made: {connected:,}")
        report.none(f"{label}: unanswered of {len(latencies)} queries", latencies.count(None))
        report.note(f"{label}: slowest answer: {max(filter(None, latencies), default=0):.2f} s")
        report.none(f"{label}: deaths", cluster.named_in("member-failed"))
        # The limit is the agent's budget for incoming frames.
        report.at_most(f"{label}: growth of peak memory", (target.peak_memory() - memory_before) / MIB, 16, "MiB")
        report.note(f"{label}: most open files: {max(open_files)}")


def time_query(client: Agent, server: Agent) -> float | None:
    """Returns the latency of a large response, if it arrives."""
    start = time.monotonic()
    answer = client.query("large", server).get(server.name, "")
    return time.monotonic() - start if len(answer) == ANSWER_BYTES else None
