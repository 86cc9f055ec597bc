"""The procedures of docs/agent, step by step. Between two steps, they wait only where the manual does."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from ..testbed.api import Json
from ..testbed.certificates import Authority
from ..testbed.system import Failure, wait_for, wait_until
from .deployment import Deployment
from .machine import SERVICE_PORT, Machine

# How an agent refuses a mode until the previous step has propagated.
TOO_EARLY = ("not yet accepted by", "encryption is still off")


def restart(deployment: Deployment, program: Path | None = None) -> None:
    """upgrades.md, "Upgrade or restart"."""
    for machine in deployment.rolling_order():
        machine.program = program or machine.program
        machine.leave()
        machine.start_and_wait()


def upgrade(deployment: Deployment) -> None:
    """A restart with the new binary."""
    restart(deployment, deployment.setup.agent)


def permit_plaintext(deployment: Deployment) -> None:
    """CHANGELOG.md, the first step for a plaintext cluster."""
    for machine in deployment.machines:
        machine.insecure = True


def encrypt(deployment: Deployment) -> None:
    """encryption.md, "Encrypt a running cluster"."""
    machines = deployment.machines
    for machine in machines:
        machine.write_keyring(deployment.key)
        machine.cli("seal", "add", str(machine.key_file))
    for mode in "prefer", "require":
        for machine in machines:
            wait_until(f"the mode {mode} on {machine}", partial(try_mode, machine, mode))
    for machine in machines:
        machine.use_key_file()
        machine.insecure = False
    deployment.with_keyring = True
    restart(deployment)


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
    old = deployment.key
    new_id = add_key(deployment)
    reload_keys(deployment, deployment.key, old)
    reload_keys(deployment, deployment.key)
    wait_for_only_key(deployment, new_id)


def revoke_stolen_key(deployment: Deployment) -> None:
    """encryption.md, "Replace a stolen key", steps 2 to 5. No trusted agent runs with `--learn-keys`."""
    new_id = add_key(deployment)
    for machine in deployment.machines:
        machine.cli("seal", "promote", new_id, "--force")
    for machine in deployment.machines:
        for key_id in set(machine.key_ids()) - {new_id}:
            machine.cli("seal", "remove", key_id, "--force")


def delete_stolen_key(deployment: Deployment) -> None:
    """encryption.md, "Replace a stolen key", steps 6 and 7."""
    new_id = deployment.machines[0].key_ids()[0]
    reload_keys(deployment, deployment.key)
    wait_for_only_key(deployment, new_id)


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


def try_mode(machine: Machine, mode: str) -> bool:
    """Sets the encryption mode. Returns false if the agent asks for a retry."""
    try:
        machine.cli("seal", "mode", mode)
    except Failure as error:
        if any(reason in str(error) for reason in TOO_EARLY):
            return False
        raise
    return True


def add_key(deployment: Deployment) -> str:
    """Adds a new `key` below the old one, and waits until only excluded machines lack it. Returns its id."""
    old = deployment.key
    deployment.key = deployment.generate_key()
    reload_keys(deployment, old, deployment.key)
    excluded = {machine.name for machine in deployment.excluded}
    wait_for("the new key", deployment.machines, lambda machine: set(machine.seal()["keys"][1]["missing"]) == excluded)
    return deployment.machines[0].key_ids()[1]


def reload_keys(deployment: Deployment, *keys: str) -> None:
    for machine in deployment.machines:
        machine.write_keyring(*keys)
        machine.cli("reload")


def wait_for_only_key(deployment: Deployment, key_id: str) -> None:
    def lists_only_that(machine: Machine) -> bool:
        seal = machine.seal()
        return [key["id"] for key in seal["keys"] + seal["peer_keys"]] == [key_id]

    wait_for(f"`seal list` to show only the key {key_id}", deployment.machines, lists_only_that)


def change_tls_files(deployment: Deployment, change: Callable[[Machine], None]) -> None:
    def reloads(machine: Machine) -> int:
        return machine.log.read_text().count("reloaded the TLS files")

    before = {machine: reloads(machine) for machine in deployment.machines}
    for machine in deployment.machines:
        change(machine)
    wait_for("the new TLS files", deployment.machines, lambda machine: reloads(machine) > before[machine])
