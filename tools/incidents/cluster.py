"""Starts, signals and stops the agents of one cluster, and feeds their logs to its observer."""

import asyncio
import os
from asyncio.subprocess import Process
from random import Random
from signal import SIGKILL, Signals

from namespaces import Failure, Host
from network import Network
from observer import Observer
from products import Product

SEEDS = 3


class Cluster:
    """One agent per host. `products` has an entry for each host of the first site, and then of the second."""

    def __init__(self, name: str, products: list[Product], random: Random) -> None:
        self.name = name
        self.network = Network(name, len(products))
        self.observer = Observer()
        # Shuffled, so that any slice is a random sample.
        self.members = random.sample(self.network.hosts, len(products))
        self._seeds = self.network.hosts[:SEEDS]
        self._products = dict(zip(self.network.sites[0] + self.network.sites[1], products))
        self._processes: dict[Host, Process] = {}
        self._log_readers: dict[Host, asyncio.Task[None]] = {}

    async def create(self) -> None:
        """Creates the network and starts all agents, the seeds first."""
        await self.network.create()
        for host in sorted(self.members, key=lambda host: host not in self._seeds):
            await self.start(host)
            await asyncio.sleep(0.05)

    def running(self) -> list[Host]:
        return [host for host in self.members if host in self.observer.running]

    async def start(self, host: Host) -> None:
        name = f"n{self.network.hosts.index(host)}"
        seeds = [seed for seed in self._seeds if seed != host]
        self._processes[host] = await host.spawn(*self._products[host].command(name, host, seeds))
        self.observer.on_start(host, name)
        self._log_readers[host] = asyncio.create_task(self._read_log(host))

    def send_signal(self, group: list[Host], signal: Signals) -> None:
        """Signals agents without the observer's knowledge."""
        for host in group:
            process = self._processes[host]
            if process.returncode is None:
                os.kill(process.pid, signal)

    async def stop(self, group: list[Host], signal: Signals = SIGKILL) -> None:
        """Signals agents and waits until they have exited."""
        self.send_signal(group, signal)
        for host in group:
            self.observer.on_stop(host)
        for host in group:
            await self._processes[host].wait()
            await self._log_readers[host]

    async def verify_log(self, host: Host) -> None:
        """Fails unless the list rebuilt from the log is the agent's own. Retries, because it may be changing."""
        for _ in range(10):
            if await self._products[host].live_ids(host) == self.observer.running[host].live_ids:
                return
        raise Failure(f"the log of {host.namespace} disagrees with its member list")

    async def _read_log(self, host: Host) -> None:
        log = self._processes[host].stdout
        assert log
        async for line in log:
            if event := self._products[host].parse(line.decode()):
                self.observer.on_event(host, event)
