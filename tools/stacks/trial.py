"""Takes one device and its agents through a power loss, and then through overload."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path
from time import monotonic

from lan import ABSENT_IP, Lan
from members import Agent, Device
from namespaces import Failure, run
from products import PORT

JOIN_SECONDS = 30
ECHO_SECONDS = 5
ROUND_SECONDS = 2
POLL_SECONDS = 0.02
RECOVERY_SECONDS = 90
BURST_MESSAGES = 40


class Trial:
    def __init__(self, name: str, agent: Path) -> None:
        self.device = Device()
        self._program = agent
        self._key_file = Path(f"/run/{name}.key")
        self._lan = Lan(name)
        self._agents = [Agent(agent, host) for host in self._lan.hosts]
        # Three of the device's neighbours, one of which is a seed.
        self._victims = self._agents[1:12:5]
        self._survivors = [agent for agent in self._agents if agent not in self._victims]
        self._echo_seconds: list[float] = []

    async def run(self, command: Sequence[str], seconds: float) -> str:
        """Returns a summary, or fails at the first violation."""
        await self._start(command)
        await self._echo()
        for victim in self._victims:
            await self._lan.unplug(victim.host)
            victim.processes.kill()
        end = monotonic() + seconds
        while monotonic() < end:
            await asyncio.gather(self._echo(), asyncio.sleep(ROUND_SECONDS))
        await self._overload()
        self._check()
        if sorted(self.device.dead_ips) != sorted(victim.host.ip for victim in self._victims):
            raise Failure(f"the device reported {self.device.dead_ips} as dead, instead of the three without power")
        return self._summary()

    async def _start(self, command: Sequence[str]) -> None:
        await self._lan.create()
        self._key_file.touch(mode=0o600)
        self._key_file.write_text(await run(str(self._program), "seal", "generate"))
        seeds = [f"{ip}:{PORT}" for ip in (ABSENT_IP, self._lan.near[0].ip, self._lan.near[1].ip)]
        for agent in self._agents:
            await agent.start(self._key_file, seeds)
        await self.device.start(command, self._lan.router, self._key_file, seeds)

        all_ips = {host.ip for host in self._lan.hosts}
        await self._wait("the device to list all agents", JOIN_SECONDS, lambda: self.device.joined_ips == all_ips)
        await self._wait_for_agents("list the device", JOIN_SECONDS, lambda agent: agent.device_id is not None)
        await self._subscribe()

    async def _subscribe(self) -> None:
        for agent in self._survivors:
            await agent.watch_echoes()
        # A message is the only sign that a subscription is active.
        await self._ping_until_echoed("first", JOIN_SECONDS)

    async def _overload(self) -> None:
        """Fills the device's buffers from all agents at once. It may lose messages, but must not run out of heap."""

        async def burst(agent: Agent, size: int) -> None:
            for _ in range(BURST_MESSAGES):
                await agent.run("publish", "ping", "x" * size)

        for size in (1_000, 20):
            await asyncio.gather(*(burst(agent, size) for agent in self._survivors))
        await self._ping_until_echoed("last", RECOVERY_SECONDS)

    async def _ping_until_echoed(self, value: str, seconds: float) -> None:
        deadline = monotonic() + seconds
        while not all(agent.pong == value for agent in self._survivors):
            self._check()
            if monotonic() > deadline:
                raise Failure(f"waited {seconds} s for all agents to get the {value} message")
            await self._survivors[0].run("publish", "ping", value)
            await asyncio.sleep(ROUND_SECONDS)

    async def _echo(self) -> None:
        """Sends a key and a message from the next agent, and waits until all agents have the device's echoes."""
        number = len(self._echo_seconds)
        sender = self._survivors[number % len(self._survivors)]
        value = f"round-{number}"
        start = monotonic()
        await sender.run("kv", "set", "setpoint", value)
        await sender.run("publish", "ping", value)
        await self._wait_for_agents(f"get the key of {value}", ECHO_SECONDS, lambda agent: agent.applied == value)
        await self._wait_for_agents(f"get the message of {value}", ECHO_SECONDS, lambda agent: agent.pong == value)
        self._echo_seconds.append(monotonic() - start)

    async def _wait_for_agents(self, what: str, seconds: float, is_done: Callable[[Agent], bool]) -> None:
        await self._wait(f"all agents to {what}", seconds, lambda: all(map(is_done, self._survivors)))

    async def _wait(self, what: str, seconds: float, is_done: Callable[[], bool]) -> None:
        deadline = monotonic() + seconds
        while not is_done():
            self._check()
            if monotonic() > deadline:
                raise Failure(f"waited {seconds} s for {what}")
            await asyncio.sleep(POLL_SECONDS)

    def _check(self) -> None:
        """Fails if something has happened that must never happen."""
        for agent in self._agents:
            if "failed" in agent.device_changes:
                raise Failure(f"{agent.host.ip} marked the device as dead")
        for agent in self._survivors:
            if agent.host.ip in self.device.dead_ips:
                raise Failure(f"the device marked {agent.host.ip} as dead")
            if not agent.processes.all_running():
                raise Failure(f"the agent at {agent.host.ip} or a subscription to it has stopped")
        if not self.device.processes.all_running():
            raise Failure("the device has stopped")

    def _summary(self) -> str:
        suspicions = sum(agent.device_changes.count("suspected") for agent in self._agents)
        warnings = sorted({warning for agent in self._agents for warning in agent.warnings})
        rounds = f"{len(self._echo_seconds)} rounds of echoes, the slowest in {max(self._echo_seconds):.2f} s"
        lines = [f"{rounds}; {suspicions} suspicions of the device", *(f"  an agent warned: {w}" for w in warnings)]
        return "\n".join(lines)
