"""A network with agents on it, for one measurement."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp

from .agent import Agent, new_key_file
from .certificates import Authority
from .network import Network
from .system import wait_for

TRANSPORTS = ["tls", "tcp", "udp"]


@dataclass(frozen=True)
class Setup:
    """The command-line options that apply to all scenarios, and the folder of the current scenario."""

    agent: Path
    released_agent: Path
    folder: Path
    transport: str = "udp"


class Cluster:
    """Agents with the default profile, each on its own host. The first is the seed.

    Without a keyring or TLS, they run with `insecure`."""

    def __init__(self, setup: Setup, transport: str, with_keyring: bool, cleanup: ExitStack) -> None:
        self.setup = setup
        self.transport = transport
        self.folder = Path(mkdtemp(prefix=f"{transport}-", dir=setup.folder))
        self.network = Network(cleanup)
        self.authority = Authority(self.folder / "authority")
        self.agents: list[Agent] = []
        self._key_file = new_key_file(setup.agent, self.folder) if with_keyring else None

    def transport_flags(self) -> list[str]:
        """Returns the flags of one member; over TLS each has its own certificate."""
        if self.transport == "tls":
            return self.authority.issue().flags()
        return ["--tcp"] if self.transport == "tcp" else []

    def new_agent(self, flags: list[str]) -> Agent:
        """Returns an agent on a new host. It has not started, and is not a member."""
        agent = Agent(self.network.add_host(), self.folder, self.setup.agent, flags)
        if self._key_file:
            agent.flags = [*flags, f"--key-file={self._key_file}"]
        else:
            agent.insecure = self.transport != "tls"
        return agent

    def add_members(self, size: int, *flags: str) -> None:
        for _ in range(size):
            seeds = [f"--join={seed.address}" for seed in self.agents[:1]]
            self.agents.append(self.new_agent([*self.transport_flags(), *seeds, *flags]))

    def start(self) -> None:
        """Starts the seed and then the other agents together. Returns when all members see each other."""
        seed, *others = self.agents
        seed.start()
        for agent in others:
            agent.spawn()
        for agent in others:
            agent.attach()
        self.wait_until_whole()

    def wait_until_whole(self, timeout: float = 60) -> None:
        names = {agent.name for agent in self.agents}
        wait_for("all members to be up", self.agents, lambda agent: agent.members() >= names, timeout)

    def wait_until_converged(self) -> None:
        self.wait_until_whole()
        wait_for("convergence", self.agents, lambda agent: agent.call("GET", "/v1/info")["settled"])

    def named_in(self, kind: str) -> list[str]:
        """Returns the members that events of this kind name on any agent."""
        return sorted({event["member"]["name"] for agent in self.agents for event in agent.events(kind)})

    def total(self, metric: str) -> int:
        return sum(agent.metric(metric) for agent in self.agents)


@contextmanager
def new_cluster(
    setup: Setup, size: int, *flags: str, transport: str | None = None, with_keyring: bool = False
) -> Iterator[Cluster]:
    """Yields a cluster that has not started, and removes its processes and namespaces afterwards."""
    with ExitStack() as cleanup:
        cluster = Cluster(setup, transport or setup.transport, with_keyring, cleanup)
        cluster.add_members(size, *flags)
        yield cluster
