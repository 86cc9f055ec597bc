"""Five machines, of which three are voters, two are seeds and two contend for the job."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from ..testbed.api import Json
from ..testbed.certificates import Authority
from ..testbed.cluster import Setup
from ..testbed.network import Network
from ..testbed.system import repeating, run, wait_for, wait_until
from .contender import Contender
from .job import Run, read_runs
from .machine import SERVICE_PORT, Machine

SEATS = ["0/3", "1/3", "2/3", None, None]


class Deployment:
    """`key`, `authority` and `settings` are what a new machine gets.

    `machines` are the trusted ones. The `excluded` machines keep running, but take no part in the procedures."""

    def __init__(self, setup: Setup, transport: str, with_keyring: bool, cleanup: ExitStack) -> None:
        self.setup = setup
        self.transport = transport
        self.with_keyring = with_keyring
        self.network = Network(cleanup)
        self.key = self.generate_key()
        self.authority = Authority(setup.folder / "authority")
        self.settings: Json = {
            "cluster": "orders",
            "health": [f"api=http://127.0.0.1:{SERVICE_PORT}/"],
            "tags.api": str(SERVICE_PORT),
        }
        self.machines: list[Machine] = []
        self.retired: list[Machine] = []
        self.excluded: list[Machine] = []
        self.contenders: list[Contender] = []
        self._journal = setup.folder / "journal"
        self._journal.touch()

    def generate_key(self) -> str:
        return run(self.setup.agent, "seal", "generate").strip()

    def add_machine(self, program: Path, seat: str | None) -> Machine:
        """Installs a machine, whose agent is still to be configured and started."""
        machine = Machine(self.network.add_host(), self.setup.folder, program, seat)
        if self.with_keyring:
            machine.write_keyring(self.key)
            machine.use_key_file()
        if self.transport == "tls":
            machine.trust(self.authority)
            machine.install_certificate(self.authority)
            machine.flags += machine.tls.flags()
        self.machines.append(machine)
        return machine

    def retire(self, machine: Machine) -> None:
        """Stops an agent for good, and disconnects its host."""
        machine.leave()
        machine.host.cleanup.enter_context(machine.host.unplugged())
        self.machines.remove(machine)
        self.retired.append(machine)

    def distrust(self, machine: Machine) -> None:
        self.machines.remove(machine)
        self.excluded.append(machine)

    def add_contender(self, machine: Machine, lease: str = "job") -> None:
        self.contenders.append(Contender(machine, self._journal, lease))

    def has_contender(self, machine: Machine) -> bool:
        return any(contender.machine is machine for contender in self.contenders)

    def supervise(self) -> None:
        for contender in self.contenders:
            contender.supervise()

    def runs(self) -> list[Run]:
        return read_runs(self._journal)

    def start(self, program: Path) -> None:
        for seat in SEATS:
            self.add_machine(program, seat)
        self.settings["join"] = [seed.address for seed in self.machines[:2]]
        for machine in self.machines:
            machine.write_config(self.settings)
            machine.spawn()
        wait_for("readiness", self.machines, Machine.is_ready)
        # The job alternates between a voter and another member.
        self.add_contender(self.machines[2])
        self.wait_until_whole()
        self.add_contender(self.machines[4])

    def wait_until_whole(self) -> None:
        """Waits until every agent lists every service, and the job runs."""
        now = time.monotonic()
        self.wait_for_tag("api")
        wait_until("a heartbeat of the job", lambda: any(run.end > now for run in self.runs()))

    def wait_for_tag(self, tag: str) -> None:
        def sees_all(machine: Machine) -> bool:
            members = machine.call("GET", "/v1/members?status=up")
            return {member["name"] for member in members if tag in member["tags"]} == set(map(str, self.machines))

        wait_for(f"all members to have the tag {tag}", self.machines, sees_all)

    def rolling_order(self) -> list[Machine]:
        """Puts the standby first and the holder last, so that both must outlast all other restarts."""
        holder = self.runs()[-1].machine
        return sorted(self.machines, key=lambda machine: (machine.name == holder, not self.has_contender(machine)))


@contextmanager
def deploy(setup: Setup, program: Path, transport: str, with_keyring: bool = True) -> Iterator[Deployment]:
    """Yields a running deployment, and removes its processes and namespaces afterwards."""
    with ExitStack() as cleanup:
        deployment = Deployment(setup, transport, with_keyring, cleanup)
        deployment.start(program)
        with repeating(deployment.supervise, 0.05):
            yield deployment
