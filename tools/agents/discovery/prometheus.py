"""Prometheus discovers all agents through one of them."""

import json
import secrets

from ..testbed.agent import write_secret
from ..testbed.cluster import Setup, new_cluster
from ..testbed.network import Host
from ..testbed.report import Report
from ..testbed.system import Failure, stragglers
from .recipe import CLUSTER, code_block

AGENTS = 5
LISTEN = "127.0.0.1:9090"


def prometheus(setup: Setup, report: Report) -> None:
    """With the recipe's configuration, Prometheus finds and scrapes agents with their monitoring token."""
    token_file = write_secret(setup.folder / "token", secrets.token_hex(16))
    agent_flags = [CLUSTER, "--http=0.0.0.0:7980", "--tag=agent=7980", f"--token-file={token_file}"]
    with new_cluster(setup, AGENTS, *agent_flags, with_keyring=True) as cluster:
        cluster.start()
        token = cluster.agents[0].cli("token", "--monitoring").strip()
        file = setup.folder / "prometheus.yml"
        file.write_text("global: {scrape_interval: 1s}\n" + code_block("credentials: TOKEN").replace("TOKEN", token))
        host = cluster.agents[0].host
        flags = [f"--config.file={file}", f"--storage.tsdb.path={setup.folder / 'tsdb'}"]
        host.spawn("prometheus", *flags, f"--web.listen-address={LISTEN}", log=setup.folder / "prometheus.log")
        names = [agent.name for agent in cluster.agents]
        missing = stragglers(names, lambda name: name in scraped_members(host), timeout=60)
        report.none(f"agents (of {AGENTS}) without metrics in Prometheus", missing)


def scraped_members(host: Host) -> set[str]:
    try:
        answer = host.run(f"curl --silent --fail --noproxy * http://{LISTEN}/api/v1/query?query=gossip_node_info")
    except Failure:  # Prometheus is still starting
        return set()
    return {series["metric"]["member"] for series in json.loads(answer)["data"]["result"]}
