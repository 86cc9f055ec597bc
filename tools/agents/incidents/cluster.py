"""Starts, signals and stops the agents of one cluster, and feeds their logs to its observer."""

from contextlib import ExitStack
from functools import partial
from random import Random
from signal import SIGKILL, Signals
from threading import Event

from ..testbed.namespaces import PipedProcess, memory_folder
from ..testbed.network import Host
from ..testbed.system import Failure
from .observer import Observer
from .products import Product, ProductFactory
from .sites import Sites

SEEDS = 3


class ObservedCluster:
    """One agent per host. `factories` has an entry for each host of the first site, and then of the second."""

    def __init__(self, name: str, factories: list[ProductFactory], random: Random, cleanup: ExitStack) -> None:
        self.name = name
        folder = cleanup.enter_context(memory_folder())
        self.network = Sites(len(factories), cleanup)
        self.observer = Observer()
        # Shuffled, so that any slice is a random sample.
        self.members = random.sample(self.network.hosts, len(factories))
        self._seeds = self.network.hosts[:SEEDS]
        self._products: dict[Host, Product] = {}
        for host, new_product in zip(self.network.sites[0] + self.network.sites[1], factories):
            self._products[host] = new_product(host, folder, [seed for seed in self._seeds if seed != host])
        self._processes: dict[Host, PipedProcess] = {}
        self._aborted = Event()

    def start_all(self) -> None:
        """Starts all agents, the seeds first."""
        for host in sorted(self.members, key=lambda host: host not in self._seeds):
            self.start(host)
            self.sleep(0.05)

    def running(self) -> list[Host]:
        return [host for host in self.members if host in self.observer.running]

    def start(self, host: Host) -> None:
        product = self._products[host]
        # The observer goes first, because it ignores the events of agents that are not running.
        self.observer.on_start(host)
        on_line = partial(self._on_line, host)
        self._processes[host] = host.spawn_piped(*product.command(), log=product.log, on_line=on_line)

    def send_signal(self, group: list[Host], signal: Signals) -> None:
        """Signals agents without the observer's knowledge."""
        for host in group:
            self._processes[host].process.send_signal(signal)

    def stop(self, group: list[Host], signal: Signals = SIGKILL) -> None:
        """Signals agents and waits until they have exited."""
        # The observer goes first, or it would count a prompt report of the death as false.
        for host in group:
            self.observer.on_stop(host)
        self.send_signal(group, signal)
        for host in group:
            self._processes[host].wait()

    def sleep(self, seconds: float) -> None:
        """Waits between two steps of a script. Fails as soon as the cluster is aborted."""
        if self._aborted.wait(seconds):
            raise Failure(f"{self.name} was aborted")

    def abort(self) -> None:
        """Ends the script that runs in another thread, whether it sleeps or waits for an agent to exit."""
        self._aborted.set()
        self.send_signal(self.members, SIGKILL)

    def backlog_seconds(self) -> float:
        """Returns how far the observer is behind the logs, for example because their threads queue for its lock."""
        return max(process.backlog_seconds() for process in self._processes.values())

    def verify_log(self, host: Host) -> None:
        """Fails unless the list rebuilt from the log is the agent's own. Retries, because it may be changing."""
        for _ in range(10):
            if self._products[host].live_ids() == self.observer.running[host].live_ids:
                return
        raise Failure(f"the log of {host.name} in {self.name} disagrees with its member list")

    def _on_line(self, host: Host, line: str) -> None:
        if event := self._products[host].parse(line):
            self.observer.on_event(host, event)
