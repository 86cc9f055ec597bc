"""What must hold throughout the procedures. The report quotes the docstring of each invariant."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import combinations, pairwise

from ..testbed.system import Failure, repeating, stragglers, wait_for
from .clients import PAUSE_SECONDS, Resolver, Writer
from .contender import RESTART_SECONDS
from .deployment import Deployment
from .evidence import Evidence, timestamp

REPLICATION_SECONDS = 10
LEASE_LOST = 125


class Invariants:
    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.writer = Writer(deployment)
        self.resolver = Resolver(deployment)

    @contextmanager
    def observing(self) -> Iterator[None]:
        """Runs the clients around the block, and fails unless both have reached every agent."""
        with repeating(self.writer.write, PAUSE_SECONDS), repeating(self.resolver.resolve, PAUSE_SECONDS):
            self._wait_for_clients()
            yield
            self._wait_for_clients()

    def _wait_for_clients(self) -> None:
        wait_for("a write", self.deployment.machines, lambda machine: machine in self.writer.served_by)
        wait_for("a DNS query", self.deployment.machines, lambda machine: machine in self.resolver.served_by)

    def all(self) -> list[Callable[[], Evidence]]:
        return [self.exclusion, self.continuity, self.takeover, self.standby, self.writes, self.members, self.dns]

    def exclusion(self) -> Evidence:
        """The job never runs twice."""
        evidence = Evidence()
        for first, second in combinations(self.deployment.runs(), 2):
            overlap = f"on {first.machine} and {second.machine} at {timestamp(second.start)}"
            evidence.expect(first.end < second.start, overlap)
        return evidence

    def continuity(self) -> Evidence:
        """The job is interrupted only when its own agent stops."""
        evidence = Evidence()
        machines = {machine.name: machine for machine in self.deployment.machines + self.deployment.retired}
        for run in self.deployment.runs()[:-1]:
            evidence.expect(machines[run.machine].was_stopping(run.end), f"on {run.machine} at {timestamp(run.end)}")
        return evidence

    def takeover(self) -> Evidence:
        """The standby takes over."""
        evidence = Evidence()
        for old, new in pairwise(self.deployment.runs()):
            gap = new.start - old.end
            evidence.expect(gap < RESTART_SECONDS, f"no job for {gap:.1f} s from {timestamp(old.end)}")
        return evidence

    def standby(self) -> Evidence:
        """A standby outlasts its agent's restart."""
        evidence = Evidence()
        for contender in self.deployment.contenders:
            for status in contender.exits:
                evidence.expect(status == LEASE_LOST, f"exit status {status} on {contender.machine}")
        return evidence

    def writes(self) -> Evidence:
        """No confirmed write is lost."""
        evidence = Evidence()
        machines = self.deployment.machines
        confirmed = self.writer.confirmed.items()
        stragglers(machines, lambda machine: machine.keys().items() >= confirmed, REPLICATION_SECONDS)
        stores = {machine.name: machine.keys() for machine in machines}
        for key, value in confirmed:
            missing = [name for name, store in stores.items() if store.get(key) != value]
            evidence.expect(not missing, f"{key} of {value} is not on {', '.join(missing)}")
        return evidence

    def members(self) -> Evidence:
        """No trusted member is reported as dead."""
        evidence = Evidence()
        excluded = {machine.name for machine in self.deployment.excluded}
        for machine in self.deployment.machines + self.deployment.retired:
            if not machine.reported("up"):
                raise Failure(f"{machine} logged no membership changes")
            dead = [name for name in machine.reported("failed") if name not in excluded]
            evidence.expect(not dead, f"{machine} reported {', '.join(dead)}")
        return evidence

    def dns(self) -> Evidence:
        """Every ready agent's DNS lists an instance."""
        return self.resolver.evidence
