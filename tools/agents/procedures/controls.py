"""Negative controls: real faults, which show that each invariant can fail."""

from ..testbed.cluster import Setup
from ..testbed.report import Report
from ..testbed.system import repeating, wait_for, wait_until
from .clients import PAUSE_SECONDS
from .deployment import Deployment, deploy
from .invariants import Invariants


def controls(setup: Setup, report: Report) -> None:
    """Deliberate faults violate every invariant."""
    with deploy(setup, setup.agent, "udp") as deployment:
        invariants = Invariants(deployment)
        report.check(not invariants.dns().holds(), "An invariant without observations fails.")
        kill_contenders(deployment)
        run_under_another_lease(deployment)
        with repeating(invariants.writer.write, PAUSE_SECONDS):
            lose_a_partitioned_machine(deployment)
        kill_services(deployment)
        invariants.resolver.resolve()
        for invariant in invariants.all():
            violations = invariant().violations
            report.check(bool(violations), f"{invariant.__doc__} Violations detected: {len(violations)}")


def kill_contenders(deployment: Deployment) -> None:
    for contender in deployment.contenders:
        contender.process.kill()
    wait_until("a restart of the job", lambda: len(deployment.runs()) > 1)


def run_under_another_lease(deployment: Deployment) -> None:
    machine = deployment.machines[0]
    deployment.add_contender(machine, lease="another")
    wait_until(f"a second job on {machine}", lambda: deployment.runs()[-1].machine == machine.name)


def lose_a_partitioned_machine(deployment: Deployment) -> None:
    """The machine confirms writes while its peers mark it as dead."""
    lost = deployment.machines[3]
    with lost.host.unplugged():
        wait_for("a death", deployment.machines[:1], lambda machine: lost.name in machine.members("dead"))
        lost.crash()
    deployment.machines.remove(lost)


def kill_services(deployment: Deployment) -> None:
    for machine in deployment.machines:
        machine.service.kill()
    wait_for("the withdrawal", deployment.machines, lambda machine: not machine.call("GET", "/v1/targets?tag=api"))
