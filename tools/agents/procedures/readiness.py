"""guarantees.md, "Readiness": the table of deployments."""

import json
import shutil
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from ..testbed.agent import PORT, Agent, new_key_file
from ..testbed.api import Refused
from ..testbed.cluster import Setup
from ..testbed.network import Network
from ..testbed.report import Report
from ..testbed.system import run, wait_for

FOUNDING_DELAY = 5
JOIN_TIMEOUT = 10
# For a process to start, and for one exchange.
SLACK = 1
# No timer that could make an agent ready is longer.
LONG = JOIN_TIMEOUT + FOUNDING_DELAY + 2 * SLACK
BALANCER = "10.0.200.1"
KEYS = {"limit": "500"}


class Site:
    """A LAN on which agents of one cluster can be installed."""

    def __init__(self, setup: Setup, cleanup: ExitStack) -> None:
        self.setup = setup
        self.cleanup = cleanup
        self.network = Network(cleanup)
        self.key_file = new_key_file(setup.agent, setup.folder)

    def install(self, count: int, *flags: str) -> list[Agent]:
        common = ["--cluster=orders", f"--key-file={self.key_file}", *flags]
        return [Agent(self.network.add_host(), self.setup.folder, self.setup.agent, [*common]) for _ in range(count)]


@contextmanager
def new_site(setup: Setup) -> Iterator[Site]:
    with ExitStack() as cleanup:
        yield Site(setup, cleanup)


def join(agents: Sequence[Agent], seeds: Sequence[Agent]) -> None:
    for agent in agents:
        agent.flags.append(f"--join={','.join(seed.address for seed in seeds)}")


def is_ready(agent: Agent) -> bool:
    try:
        return bool(agent.call("GET", "/v1/info")["ready"])
    except (FileNotFoundError, ConnectionError):
        return False


def time_to_ready(started: Sequence[Agent], others: Sequence[Agent] = ()) -> float:
    """Starts some agents, and returns the time until they and the `others` are ready."""
    for agent in started:
        agent.spawn()
    begin = time.monotonic()
    wait_for("readiness", [*started, *others], is_ready)
    return time.monotonic() - begin


def check_founding(what: str, seconds: float, report: Report) -> None:
    is_right = FOUNDING_DELAY - SLACK <= seconds <= FOUNDING_DELAY + 2 * SLACK
    report.check(is_right, f"{what} takes the founding delay: {seconds:.1f} s")


def check_waiting(causes: dict[Agent, str], report: Report) -> None:
    """Starts agents, and checks that each keeps waiting, and names its cause and the override."""
    for agent in causes:
        agent.start()
    time.sleep(LONG)
    for agent, cause in causes.items():
        try:
            reason = json.dumps(agent.call("GET", "/v1/ready"))
        except Refused as error:
            reason = str(error)
        report.check(cause in reason and "gossip bootstrap" in reason, f"{agent} waits for {cause}: {reason}")


def fill(agents: Sequence[Agent]) -> None:
    for key, value in KEYS.items():
        agents[0].set_key(key, value)
    wait_for("the keys", agents, lambda agent: agent.keys() == KEYS)


def check_keys(agents: Sequence[Agent], report: Report) -> None:
    report.check(all(agent.keys() == KEYS for agent in agents), "Every agent has the keys once it is ready.")


def first_start(setup: Setup, report: Report) -> None:
    """A cluster with one seed, with discovery or behind a load balancer is ready after the founding delay."""
    with new_site(setup) as site:
        agents = site.install(3)
        join(agents[1:], agents[:1])
        check_founding("One seed", time_to_ready(agents), report)
        check_founding("A single agent with discovery", time_to_ready(site.install(1, "--discover")), report)
        agents = site.install(3, f"--join={BALANCER}")
        backends = ", ".join(f"{index}: {agent.host.ip}" for index, agent in enumerate(agents))
        rule = f"ip daddr {BALANCER} dnat to numgen random mod {len(agents)} map {{ {backends} }}"
        for agent in agents:
            agent.host.nft(f"table ip balancer {{\nchain output {{ type nat hook output priority -100; {rule}; }}\n}}")
        check_founding("A load balancer", time_to_ready(agents), report)
        report.check(all(len(agent.members()) == len(agents) for agent in agents), "Its agents form one cluster.")


def dead_seed(setup: Setup, report: Report) -> None:
    """A dead seed blocks a first start until it responds or the operator overrides it, but delays no later join."""
    with new_site(setup) as site:
        late, dead = site.install(3), site.install(4)
        join(late, late)
        join(dead, dead[:3])
        check_waiting({agent: seeds[2].address for seeds in (late, dead) for agent in seeds[:2]}, report)
        check_founding("The wait after the last seed", time_to_ready(late[2:], late[:2]), report)
        dead[1].cli("bootstrap")
        report.at_most("The wait after `gossip bootstrap`", time_to_ready([], dead[:2]), SLACK, "s")
        fill(dead[:2])
        report.at_most("A join with a dead seed", time_to_ready(dead[3:]), SLACK, "s")
        check_keys(dead[3:], report)


def stateful_set(setup: Setup, report: Report) -> None:
    """Ordered pods, whose name lists those that exist, start one after the other, also after a stop of all."""
    with new_site(setup) as site:
        hosts = setup.folder / "hosts"
        hosts.touch()
        # The command has a mount namespace of its own.
        run("mount", "--bind", hosts, "/etc/hosts")
        site.cleanup.callback(run, "umount", "/etc/hosts")
        pods = site.install(3, f"--join=pods.test:{PORT}")
        for start in "first", "second":
            times = []
            for count, pod in enumerate(pods, 1):
                list_pods(hosts, pods[:count])
                times.append(time_to_ready([pod]))
                if start == "first" and count == 1:
                    fill([pod])
                check_keys([pod], report)
            check_founding(f"The first pod's {start} start", times[0], report)
            report.at_most("The slowest other pod", max(times[1:]), SLACK, "s")
            for pod in reversed(pods):
                pod.leave()


def list_pods(hosts: Path, pods: Sequence[Agent]) -> None:
    hosts.write_text("".join(f"{pod.host.ip} pods.test\n" for pod in pods))


def emptied_seed(setup: Setup, report: Report) -> None:
    """The members find their only seed after it has lost its data directory."""
    with new_site(setup) as site:
        agents = site.install(3)
        seed = agents[0]
        join(agents, [seed])
        time_to_ready(agents)
        fill(agents)
        for stop in Agent.crash, Agent.leave:
            stop(seed)
            shutil.rmtree(seed.folder / "data")
            report.at_most(f"Its join after a {stop.__name__}", time_to_ready([seed]), FOUNDING_DELAY - SLACK, "s")
            check_keys([seed], report)


def cut_off(setup: Setup, report: Report) -> None:
    """A sidecar without a network, its application, discovery without a network and a wrong key all wait."""
    with new_site(setup) as site:
        member, sidecar, application, stranger = site.install(4)
        [searcher] = site.install(1, "--discover")
        join([sidecar, stranger], [member])
        join([application], [sidecar])
        stranger.flags[1] = f"--key-file={new_key_file(setup.agent, stranger.folder)}"
        searcher.host.configure("link set eth0 down")
        time_to_ready([member])
        fill([member])
        with member.host.unplugged():
            check_waiting({sidecar: member.address, application: sidecar.address, searcher: "mDNS"}, report)
        time_to_ready([], [sidecar, application])
        check_keys([sidecar, application], report)
        check_waiting({stranger: member.address}, report)


def restarts(setup: Setup, report: Report) -> None:
    """With files, a single agent is ready at once, any other waits alone, and a majority of the seeds is enough."""
    with new_site(setup) as site:
        [single] = site.install(1)
        agents = site.install(4)
        join(agents, agents[:3])
        time_to_ready([single, *agents])
        fill(agents)
        # A reply does not prove that the other agents have synced their files.
        time.sleep(SLACK)
        for agent in single, *agents:
            agent.crash()
        report.at_most("The restart of a single agent", time_to_ready([single]), SLACK, "s")
        check_waiting({agents[0]: agents[1].address}, report)
        report.check(agents[0].cli("kv", "get", "limit") == KEYS["limit"], "It serves the keys that it has.")
        seconds = time_to_ready([agents[1], agents[3]], agents[:1])
        report.at_most("The wait after the return of a majority", seconds, JOIN_TIMEOUT + 2 * SLACK, "s")
        check_keys([*agents[:2], agents[3]], report)


SCENARIOS = first_start, dead_seed, stateful_set, emptied_seed, cut_off, restarts
