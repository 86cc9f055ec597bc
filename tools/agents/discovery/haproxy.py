"""HAProxy in front of services that it discovers through an agent's SRV records."""

import csv
import time

from ..testbed import service
from ..testbed.agent import Agent
from ..testbed.cluster import Setup, new_cluster
from ..testbed.proxy import runtime_command
from ..testbed.report import Report
from ..testbed.system import Failure, wait_for, wait_until
from .recipe import CLUSTER, code_block

SERVICES = 40
PORT = 8080
STEADY_SECONDS = 60
DROP_SECONDS = 5


class LoadBalancer:
    """HAProxy with the recipe's configuration, on an agent's host."""

    def __init__(self, agent: Agent) -> None:
        self.host = agent.host
        self.socket, self.log = agent.folder / "haproxy.socket", agent.folder / "haproxy.log"
        configuration = code_block("server-template")
        if "check" in configuration.split():
            raise Failure("the recipe makes HAProxy check the servers itself")
        file = agent.folder / "haproxy.cfg"
        file.write_text(f"global\n    maxconn 500\n    stats socket {self.socket} level admin\n{configuration}")
        self.host.spawn("haproxy", "-db", "-f", file, log=self.log)
        wait_until("HAProxy", self.socket.exists)

    def _servers(self) -> list[dict[str, str]]:
        rows = csv.DictReader(runtime_command(self.socket, "show stat").splitlines())
        return [row for row in rows if row["svname"] not in ("FRONTEND", "BACKEND")]

    def up(self) -> set[str]:
        """Returns the addresses of the servers in rotation."""
        return {server["addr"] for server in self._servers() if server["status"] == "no check"}

    def drops(self) -> int:
        """Returns how often HAProxy has taken a server out of rotation."""
        return self.log.read_text().count("is going DOWN")

    def responders(self) -> set[str]:
        """Sends two requests per service, and returns the names in the responses."""
        url = f"http://127.0.0.1:8000/[1-{2 * SERVICES}]"
        return set(self.host.run(f"curl --silent --show-error --fail --fail-early --noproxy * {url}").split())


def haproxy(setup: Setup, report: Report) -> None:
    """HAProxy keeps 40 services for a minute and through its agent's restart, and drops a killed one within 5 s."""
    with new_cluster(setup, 1, CLUSTER, "--dns=127.0.0.1:8600", with_keyring=True) as cluster:
        cluster.add_members(SERVICES, CLUSTER, f"--tag=api={PORT}", f"--health=api=tcp:127.0.0.1:{PORT}")
        resolver, *backends = cluster.agents
        services = [
            agent.host.spawn(*service.command(PORT, agent.name), log=agent.folder / "service.log") for agent in backends
        ]
        cluster.start()
        balancer = LoadBalancer(resolver)
        addresses = [f"{agent.host.ip}:{PORT}" for agent in backends]
        wait_until("all servers", lambda: balancer.up() == set(addresses))

        check_steady(f"in {STEADY_SECONDS} s", STEADY_SECONDS, balancer, backends, report)
        resolver.crash()
        time.sleep(5)
        resolver.start()
        check_steady("after the agent's restart", 15, balancer, backends, report)

        killed_at = time.monotonic()
        services[0].kill()
        wait_for("the killed service to be dropped", addresses[:1], lambda address: address not in balancer.up())
        report.at_most("time to drop a killed service", time.monotonic() - killed_at, DROP_SECONDS, "s")
        report.check(backends[0].name in resolver.members(), "its agent is still up")
        is_only_drop = balancer.up() == set(addresses[1:]) and balancer.drops() == 1
        report.check(is_only_drop, f"the other {SERVICES - 1} services are still up")


def check_steady(when: str, seconds: int, balancer: LoadBalancer, backends: list[Agent], report: Report) -> None:
    time.sleep(seconds)
    report.none(f"servers dropped {when}", balancer.drops())
    silent = {agent.name for agent in backends} - balancer.responders()
    report.none(f"services (of {len(backends)}) that received no request", sorted(silent))
