"""The procedures of docs/agent, step by step. Between two steps, they wait only where the manual does."""

import json
from collections.abc import Callable
from pathlib import Path

from ..testbed.api import Json
from ..testbed.certificates import Authority
from ..testbed.system import Failure, wait_for
from .deployment import Deployment
from .machine import SERVICE_PORT, Machine

# The manual says several minutes. A shorter wait only makes the test stricter.
KEY_UNUSED_SECONDS = 5


def restart(deployment: Deployment, program: Path | None = None) -> None:
    """upgrades.md, "Upgrade or restart"."""
    for machine in deployment.rolling_order():
        machine.program = program or machine.program
        machine.leave()
        machine.start_and_wait()


def upgrade(deployment: Deployment) -> None:
    """A restart with the new binary."""
    restart(deployment, deployment.setup.agent)


def replace_machines(deployment: Deployment) -> None:
    """upgrades.md, "Replace a machine". Replacing all five shows that the new ones vote and have the keys."""
    for old in deployment.rolling_order():
        new = deployment.add_machine(old.program, old.seat)
        seeds = [new.address if seed == old.address else seed for seed in deployment.settings["join"]]
        new.write_config(deployment.settings | {"join": seeds})
        if old.seat:
            deployment.retire(old)
        new.start_and_wait()
        if deployment.has_contender(old):
            deployment.add_contender(new)
        if not old.seat:
            deployment.retire(old)
        if new.address in seeds:
            reconfigure(deployment, {"join": seeds})


def reload(deployment: Deployment) -> None:
    """configuration.md, "Reload". It adds a checked tag, and changes the interval of the running check."""
    checks = [*deployment.settings["health"], f"admin=tcp:127.0.0.1:{SERVICE_PORT}"]
    reconfigure(deployment, {"tags.admin": str(SERVICE_PORT), "health": checks, "health-interval": "500ms"})
    deployment.wait_for_tag("admin")


def rotate_key(deployment: Deployment) -> None:
    """encryption.md, "Rotate an encryption key"."""
    machines = deployment.machines
    old = deployment.key
    new = deployment.generate_key()
    for machine in machines:
        machine.write_keyring(old, new)
        machine.cli("reload")
    wait_for("the new key", machines, lambda machine: not keyring(machine)[1]["missing"])
    old_id, new_id = (key["id"] for key in keyring(machines[0]))
    for machine in machines:
        machine.write_keyring(new, old)
        machine.cli("reload")
    wait_for("an unused key", machines, lambda machine: keyring(machine)[1]["last_used_s"] >= KEY_UNUSED_SECONDS)
    for machine in machines:
        machine.write_keyring(new)
        machine.cli("seal", "remove", old_id)
    for machine in machines:
        if [key["id"] for key in keyring(machine)] != [new_id]:
            raise Failure(f"{machine} should have only the key {new_id}: {keyring(machine)}")
    deployment.key = new


def rotate_certificates(deployment: Deployment) -> None:
    """tls.md, "Rotate certificates"."""
    change_tls_files(deployment, lambda machine: machine.install_certificate(deployment.authority))


def replace_ca(deployment: Deployment) -> None:
    """tls.md, "Rotate certificates"."""
    old = deployment.authority
    new = Authority(deployment.setup.folder / "new-authority")
    change_tls_files(deployment, lambda machine: machine.trust(old, new))
    change_tls_files(deployment, lambda machine: machine.install_certificate(new))
    change_tls_files(deployment, lambda machine: machine.trust(new))
    deployment.authority = new


def reconfigure(deployment: Deployment, changes: Json) -> None:
    deployment.settings |= changes
    for machine in deployment.machines:
        machine.write_config(deployment.settings)
        machine.cli("reload")


def keyring(machine: Machine) -> list[Json]:
    """Returns the encryption keys, the primary key first."""
    return list(json.loads(machine.cli("seal", "list", "--json"))["keys"])


def change_tls_files(deployment: Deployment, change: Callable[[Machine], None]) -> None:
    def reloads(machine: Machine) -> int:
        return machine.log.read_text().count("reloaded the TLS files")

    before = {machine: reloads(machine) for machine in deployment.machines}
    for machine in deployment.machines:
        change(machine)
    wait_for("the new TLS files", deployment.machines, lambda machine: reloads(machine) > before[machine])
