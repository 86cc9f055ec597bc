"""Compares what the agents report with what is true."""

import math
from dataclasses import dataclass, field
from threading import Lock
from time import monotonic

from ..testbed.network import Host
from .products import Change, Event

# A suspicion that began during a fault may expire after it.
GRACE_SECONDS = 10


@dataclass
class View:
    """An agent's ID and member list, rebuilt from its log."""

    own_id: str
    live_ids: set[str] = field(default_factory=set)


class Observer:
    """Counts the reported deaths of one cluster, and tracks since when all its member lists have been right."""

    def __init__(self) -> None:
        self.running: dict[Host, View] = {}
        self.right_since = math.inf
        self.false_deaths = 0
        self.other_deaths = 0
        self._excused_until: dict[frozenset[Host], float] = {}
        # Each agent's events arrive in a thread of their own.
        self._lock = Lock()

    def reset_counts(self) -> None:
        with self._lock:
            self.false_deaths = 0
            self.other_deaths = 0

    def excuse(self, group: list[Host], seconds: float) -> None:
        """Lets a group and the other members mark each other as dead, during a fault that begins now."""
        with self._lock:
            until = monotonic() + seconds + GRACE_SECONDS
            for outside in self.running.keys() - group:
                for inside in group:
                    self._excused_until[frozenset((inside, outside))] = until

    def on_start(self, host: Host) -> None:
        with self._lock:
            self.running[host] = View(own_id=host.name)
            self._compare_lists()

    def on_stop(self, host: Host) -> None:
        with self._lock:
            del self.running[host]
            self._compare_lists()

    def on_event(self, reporter: Host, event: Event) -> None:
        with self._lock:
            view = self.running.get(reporter)
            if view is None:
                return
            match event.change:
                case Change.STARTED:
                    view.own_id = event.member_id
                    view.live_ids.add(event.member_id)
                case Change.UP:
                    view.live_ids.add(event.member_id)
                case Change.REMOVED:
                    view.live_ids.discard(event.member_id)
                case Change.FAILED:
                    view.live_ids.discard(event.member_id)
                    self._count_death(reporter, event.member_id)
            self._compare_lists()

    def _count_death(self, reporter: Host, member_id: str) -> None:
        subject = next((host for host, view in self.running.items() if view.own_id == member_id), None)
        if subject and monotonic() > self._excused_until.get(frozenset((reporter, subject)), -math.inf):
            self.false_deaths += 1
        else:
            self.other_deaths += 1

    def _compare_lists(self) -> None:
        truth = {view.own_id for view in self.running.values()}
        if all(view.live_ids == truth for view in self.running.values()):
            self.right_since = min(self.right_since, monotonic())
        else:
            self.right_since = math.inf
