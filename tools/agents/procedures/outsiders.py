"""Agents that an encrypted cluster must keep out: a stranger without a key, and a machine with a stolen one."""

import secrets
from typing import NamedTuple

from ..testbed.agent import Agent
from ..testbed.system import Failure, stragglers, wait_for
from .deployment import Deployment
from .machine import Machine

# How long an outsider has to receive a write that all members already have.
LEAK_SECONDS = 5
SECRET = "only for members"


class Access(NamedTuple):
    """What an outsider achieved."""

    has_joined: bool
    is_member: bool
    has_read: bool


def try_access(deployment: Deployment, outsider: Agent) -> Access:
    """Writes a new key, and has an outsider join every machine."""
    machines = deployment.machines
    key = f"secret/{secrets.token_hex(8)}"

    def has_key(agent: Agent) -> bool:
        return agent.keys().get(key) == SECRET

    machines[0].set_key(key, SECRET)
    wait_for("the write", machines, has_key)
    outcomes = outsider.call("POST", "/v1/join", {"seeds": [machine.address for machine in machines]})
    has_joined = any(outcome.get("id") for outcome in outcomes)
    has_read = not stragglers([outsider], has_key, LEAK_SECONDS)
    is_member = any(outsider.name in machine.members() for machine in machines)
    return Access(has_joined, is_member, has_read)


def try_stranger(deployment: Deployment) -> Access:
    """Tries access with a new agent that has no encryption key. It leaves afterwards."""
    setup = deployment.setup
    flags = [f"--cluster={deployment.settings['cluster']}"]
    stranger = Agent(deployment.network.add_host(), setup.folder, setup.agent, flags)
    stranger.insecure = True
    stranger.start()
    access = try_access(deployment, stranger)
    stranger.leave()
    return access


def compromise(deployment: Deployment, machine: Machine) -> None:
    """Stops trusting a machine, whose agent now accepts any encryption key that it is offered."""
    machine.flags.append("--learn-keys")
    machine.leave()
    machine.start_and_wait()
    deployment.wait_until_whole()
    deployment.distrust(machine)


def verify_exclusion(deployment: Deployment) -> None:
    """Fails unless the excluded machines still run, but are marked as dead, and have no access and no accepted key."""
    machines = deployment.machines
    trusted_keys = {key_id for machine in machines for key_id in machine.key_ids()}
    excluded = {outsider.name for outsider in deployment.excluded}
    wait_for("the exclusion", machines, lambda machine: excluded <= set(machine.reported("failed")))
    for outsider in deployment.excluded:
        access = try_access(deployment, outsider)
        if any(access):
            raise Failure(f"{outsider} is not excluded: {access}")
        if shared := trusted_keys.intersection(outsider.key_ids()):
            raise Failure(f"the cluster accepts keys that {outsider} has: {sorted(shared)}")
