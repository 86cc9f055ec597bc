"""Takes one device and its agents through a power loss, and then through overload."""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from time import monotonic, sleep

from ..testbed.agent import PORT, new_key_file
from ..testbed.system import Failure, concurrently, wait_until
from .lan import ABSENT_IP, Lan
from .members import Device, Peer

JOIN_SECONDS = 30
ECHO_SECONDS = 5
ROUND_SECONDS = 2
POLL_SECONDS = 0.02
RECOVERY_SECONDS = 90
BURST_MESSAGES = 40


class Soak:
    def __init__(self, name: str, program: Path, device: Device, folder: Path, cleanup: ExitStack) -> None:
        self._device = device
        self._folder = folder
        self._lan = Lan(name, cleanup)
        self._key_file = new_key_file(program, folder)
        self._seeds = [f"{ip}:{PORT}" for ip in (ABSENT_IP, self._lan.near[0].ip, self._lan.near[1].ip)]
        self._agents = [Peer(host, folder, program, self._key_file, self._seeds) for host in self._lan.hosts]
        # Three of the device's neighbours, one of which is a seed.
        self._victims = self._agents[1:12:5]
        self._survivors = [agent for agent in self._agents if agent not in self._victims]
        self._echo_seconds: list[float] = []

    def run(self, command: Sequence[str], seconds: float) -> None:
        """Fails at the first violation."""
        self._start(command)
        self._echo()
        for victim in self._victims:
            self._lan.unplug(victim.host)
            victim.crash()
        end = monotonic() + seconds
        while monotonic() < end:
            next_round = monotonic() + ROUND_SECONDS
            self._echo()
            sleep(max(0, next_round - monotonic()))
        self._overload()
        self._check()
        if sorted(self._device.dead_ips) != sorted(victim.host.ip for victim in self._victims):
            raise Failure(f"the device reported {self._device.dead_ips} as dead, instead of the three without power")

    def _start(self, command: Sequence[str]) -> None:
        for agent in self._agents:
            agent.spawn()
        self._device.start(command, self._lan.router, self._key_file, self._seeds, log=self._folder / "device.log")

        all_ips = {host.ip for host in self._lan.hosts}
        self._wait("the device to list all agents", JOIN_SECONDS, lambda: self._device.joined_ips == all_ips)
        self._wait_for_agents("list the device", JOIN_SECONDS, lambda agent: agent.device_id is not None)
        self._subscribe()

    def _subscribe(self) -> None:
        for agent in self._survivors:
            agent.watch_echoes()
        # A message is the only sign that a subscription is active.
        self._ping_until_echoed("first", JOIN_SECONDS)

    def _overload(self) -> None:
        """Fills the device's buffers from all agents at once. It may lose messages, but must not run out of heap."""

        def burst(agent: Peer, size: int) -> None:
            for _ in range(BURST_MESSAGES):
                agent.cli("publish", "ping", "x" * size)

        for size in (1_000, 20):
            concurrently(partial(burst, size=size), self._survivors)
        self._ping_until_echoed("last", RECOVERY_SECONDS)

    def _ping_until_echoed(self, value: str, seconds: float) -> None:
        def ping_unless_echoed() -> bool:
            is_echoed = all(agent.pong == value for agent in self._survivors)
            if not is_echoed:
                self._survivors[0].cli("publish", "ping", value)
            return is_echoed

        self._wait(f"all agents to get the {value} message", seconds, ping_unless_echoed, pause=ROUND_SECONDS)

    def _echo(self) -> None:
        """Sends a key and a message from the next agent, and waits until all agents have the device's echoes."""
        number = len(self._echo_seconds)
        sender = self._survivors[number % len(self._survivors)]
        value = f"round-{number}"
        start = monotonic()
        sender.cli("kv", "set", "setpoint", value)
        sender.cli("publish", "ping", value)
        self._wait_for_agents(f"get the key of {value}", ECHO_SECONDS, lambda agent: agent.applied == value)
        self._wait_for_agents(f"get the message of {value}", ECHO_SECONDS, lambda agent: agent.pong == value)
        self._echo_seconds.append(monotonic() - start)

    def _wait_for_agents(self, what: str, seconds: float, is_done: Callable[[Peer], bool]) -> None:
        self._wait(f"all agents to {what}", seconds, lambda: all(map(is_done, self._survivors)))

    def _wait(self, what: str, seconds: float, is_done: Callable[[], bool], pause: float = POLL_SECONDS) -> None:
        def check_and_poll() -> bool:
            self._check()
            return is_done()

        wait_until(what, check_and_poll, seconds, pause)

    def _check(self) -> None:
        """Fails if something has happened that must never happen."""
        for agent in self._agents:
            if "failed" in agent.device_changes:
                raise Failure(f"{agent.host.ip} marked the device as dead")
        for agent in self._survivors:
            if agent.host.ip in self._device.dead_ips:
                raise Failure(f"the device marked {agent.host.ip} as dead")
            if not agent.is_running():
                raise Failure(f"the agent at {agent.host.ip} or a subscription to it has stopped")
        if not self._device.piped.is_running():
            raise Failure("the device has stopped")

    def summary(self) -> str:
        suspicions = sum(agent.device_changes.count("suspected") for agent in self._agents)
        rounds = f"{len(self._echo_seconds)} rounds of echoes, the slowest in {max(self._echo_seconds):.2f} s"
        return f"{rounds}; {suspicions} suspicions of the device"

    def warnings(self) -> list[str]:
        return sorted({fields["message"] for agent in self._agents for fields in agent.logged("WARN", "ERROR")})
