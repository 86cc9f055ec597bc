"""upgrades.md, "Stop and start a whole cluster", as a StatefulSet with ordered pods does it."""

import shutil
import time
from contextlib import ExitStack

from ..testbed.agent import Agent, new_key_file
from ..testbed.cluster import Setup
from ..testbed.network import Network
from ..testbed.report import Report
from ..testbed.system import wait_for

AGENTS = 5
# The later cycles start from snapshots that also hold the addresses of earlier ones.
CYCLES = 3
# Less than the founding delay, and than the time that an agent would spend on an unresponsive saved peer.
READY_SECONDS = 4


def scaling(setup: Setup, report: Report) -> None:
    """Five agents scale down to zero and up again on new addresses, and each has all keys once it is ready."""
    with ExitStack() as cleanup:
        network = Network(cleanup)
        key_file = new_key_file(setup.agent, setup.folder)
        stopped: list[Agent] = []
        keys: dict[str, str] = {}
        incomplete = []
        slowest = 0.0
        for cycle in range(CYCLES):
            agents: list[Agent] = []
            for index in range(AGENTS):
                flags = ["--cluster=orders", f"--key-file={key_file}"]
                agent = Agent(network.add_host(), setup.folder, setup.agent, flags)
                agents.append(agent)
                agent.flags.append(f"--join={agents[0].address}")
                if stopped:
                    take_over_volume(agent, stopped[index])
                start = time.monotonic()
                agent.start_and_wait()
                # The very first start founds the cluster.
                if keys:
                    slowest = max(slowest, time.monotonic() - start)
                if agent.keys() != keys:
                    incomplete.append(agent.name)
                keys[f"{cycle}-{index}"] = agent.address
                agent.set_key(f"{cycle}-{index}", agent.address)
                wait_for("the write", agents, lambda agent: agent.keys() == keys)
            for agent in reversed(agents):
                agent.leave()
            stopped = agents
    report.check(not incomplete, f"Every agent has all keys once it is ready. Exceptions: {incomplete}")
    report.at_most("The slowest start", slowest, READY_SECONDS, "s")


def take_over_volume(agent: Agent, predecessor: Agent) -> None:
    agent.name = predecessor.name
    shutil.move(predecessor.folder / "data", agent.folder / "data")
