"""A cluster whose connections all pass through TCP proxies."""

import time

from ..testbed.cluster import Setup, new_cluster
from ..testbed.proxy import Sidecar
from ..testbed.report import Report
from ..testbed.system import repeating
from . import NODES
from .workload import Workload

MAX_AGE_SECONDS = 30
SECONDS = 130


def proxy(setup: Setup, report: Report) -> None:
    """Proxies that hide sources and cut connections after 30 s cause no false positive or gap, over TCP or TLS."""
    for transport in "tcp", "tls":
        proxy_over(transport, setup, report)


def proxy_over(transport: str, setup: Setup, report: Report) -> None:
    with new_cluster(setup, NODES, "--behind-proxy", transport=transport) as cluster:
        sidecars = [Sidecar(agent) for agent in cluster.agents]

        def cut() -> None:
            for sidecar in sidecars:
                sidecar.cut_connections(MAX_AGE_SECONDS)

        with repeating(cut, pause=0.5):
            cluster.start()
            workload = Workload(cluster.agents)
            with repeating(workload.step, pause=0.1):
                time.sleep(SECONDS)
            incomplete = workload.members_without_all_messages()
            report.none(f"{transport}: members that lack one of {len(workload.messages)} messages", incomplete)
            report.none(f"{transport}: members that lack a key", workload.members_without_all_keys())
        cuts = sum(sidecar.cuts for sidecar in sidecars)
        report.check(cuts > 0, f"{transport}: connections cut in {SECONDS} s: {cuts:,}")
        report.none(f"{transport}: gaps", workload.gaps())
        report.none(f"{transport}: deaths", cluster.named_in("member-failed"))
        report.note(f"{transport}: suspicions: {cluster.total('gossip_detector_suspicions_raised_total')}")
