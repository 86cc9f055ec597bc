"""The clients that keep the agents busy."""

import re
import subprocess
import time
from itertools import count

from .deployment import Deployment
from .evidence import Evidence, timestamp
from .machine import SERVICE_PORT, UNAVAILABLE, Machine

PAUSE_SECONDS = 0.15


class Writer:
    """Writes a new shared key through every agent, including those that are starting or stopping."""

    def __init__(self, deployment: Deployment) -> None:
        self.confirmed: dict[str, str] = {}
        self.served_by: set[Machine] = set()
        self._deployment = deployment
        self._serial = count()

    def write(self) -> None:
        for machine in self._deployment.machines.copy():
            key = f"{machine}/{next(self._serial)}"
            value = timestamp(time.monotonic())
            try:
                machine.set_key(key, value)
            except UNAVAILABLE:
                continue
            self.confirmed[key] = value
            self.served_by.add(machine)


class Resolver:
    """Looks the service up on every ready agent, with `dig` on a host of its own."""

    def __init__(self, deployment: Deployment) -> None:
        self.evidence = Evidence()
        self.served_by: set[Machine] = set()
        self._deployment = deployment
        self._host = deployment.network.add_host()

    def resolve(self) -> None:
        ready = {machine: machine.process for machine in self._deployment.machines.copy() if machine.is_ready()}
        if not ready:
            return
        servers = self._servers_with_instances(list(ready))
        for machine, process in ready.items():
            # An agent that began to leave during the query owes no response.
            if machine.is_ready() and machine.process is process:
                self.evidence.expect(machine.host.ip in servers, f"none on {machine} at {timestamp(time.monotonic())}")
                self.served_by.add(machine)

    def _servers_with_instances(self, machines: list[Machine]) -> list[str]:
        queries = "".join(f"@{machine.host.ip} _api._tcp.orders.gossip SRV\n" for machine in machines)
        dig = [*self._host.enter, "dig", "-r", "+short", "+identify", "+tries=1", "+timeout=1", "-f", "-"]
        output = subprocess.run(dig, input=queries, stdout=subprocess.PIPE, text=True, check=False).stdout
        return re.findall(rf" {SERVICE_PORT} \S+ from server (\S+)", output)
