"""Goodput through a rate-limited link, compared with plain UDP."""

import secrets
import time
from dataclasses import dataclass
from pathlib import Path

from ..testbed.agent import address_of
from ..testbed.cluster import Setup, new_cluster
from ..testbed.report import Report
from ..testbed.system import Failure, stragglers
from . import KIB

PAYLOADS = 200
PAYLOAD_BYTES = 128 * KIB
LINK_BYTES_PER_SECOND = 20_000_000 // 8
QUEUE_SECONDS = 0.05
TIMEOUT_SECONDS = 120


@dataclass(frozen=True, kw_only=True)
class LinkSetup(Setup):
    # The program in tools/peers/reliable.
    reliable: Path


def link(setup: LinkSetup, report: Report) -> None:
    """200 payloads of 128 KiB through a 20 Mbit/s uplink all arrive, at no less than 70% of the link rate."""
    for transport in dict.fromkeys([setup.transport, "udp"]):
        for size in 2, 5:
            judge(f"{transport}, topic of {size} members", *topic(setup, transport, size), report)
        judge(f"{transport}, reliable sends", *reliable_sends(setup, transport), report)


def judge(label: str, arrived: int, seconds: float, report: Report) -> None:
    share = arrived * PAYLOAD_BYTES / seconds / LINK_BYTES_PER_SECOND
    text = f"{label}: {arrived} of {PAYLOADS} payloads in {seconds:.2f} s, {share:.1%} of the link (at least 70%)"
    report.check(arrived == PAYLOADS and share >= 0.7, text)


def topic(setup: Setup, transport: str, size: int) -> tuple[int, float]:
    """Returns the number of intact payloads that all subscribers have, and the time until the last arrived."""
    with new_cluster(setup, size, transport=transport) as cluster:
        publisher, *others = cluster.agents
        publisher.host.limit_uplink(LINK_BYTES_PER_SECOND, QUEUE_SECONDS)
        cluster.start()
        cluster.wait_until_converged()
        subscriptions = [agent.subscribe("bulk") for agent in others]
        payloads = [secrets.token_hex(PAYLOAD_BYTES // 2) for _ in range(PAYLOADS)]
        start = time.monotonic()
        for payload in payloads:
            publisher.publish("bulk", payload)
        stragglers(subscriptions, lambda topic: payloads[-1] in topic.payloads(), TIMEOUT_SECONDS)
        arrived = set(payloads).intersection(*(topic.payloads() for topic in subscriptions))
        return len(arrived), max(topic.last_arrival for topic in subscriptions) - start


def reliable_sends(setup: LinkSetup, transport: str) -> tuple[int, float]:
    """Returns the same for `send_reliable`. The agent has no route for it, so the members are `reliable` processes."""
    with new_cluster(setup, 0, transport=transport) as cluster:
        sender, receiver = cluster.network.add_host(), cluster.network.add_host()
        sender.limit_uplink(LINK_BYTES_PER_SECOND, QUEUE_SECONDS)
        sent, received = cluster.folder / "sender.log", cluster.folder / "receiver.log"
        seed = address_of(receiver)
        common: list[str] = [str(setup.reliable), f"--payloads={PAYLOADS}", f"--bytes={PAYLOAD_BYTES}"]
        receiver.spawn(*common, f"--bind={seed}", *cluster.transport_flags(), log=received)
        flags = [f"--bind={address_of(sender)}", f"--send-to={seed}", *cluster.transport_flags()]
        if sender.spawn(*common, *flags, log=sent).wait(TIMEOUT_SECONDS):
            raise Failure(f"the sender failed: {sent.read_text()}")
        expected = {str(number) for number in range(PAYLOADS)}
        stragglers([received], lambda log: set(log.read_text().split()) >= expected, timeout=5)
        return len(expected & set(received.read_text().split())), float(sent.read_text())
