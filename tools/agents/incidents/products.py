"""How to start gossip and Serf agents, parse their logs and query their member lists."""

import json
import re
from collections.abc import Callable
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from ..testbed.agent import Agent, address_of
from ..testbed.network import Host


class Change(Enum):
    STARTED = auto()  # The member is the agent itself.
    UP = auto()
    FAILED = auto()
    REMOVED = auto()


class Event(NamedTuple):
    change: Change
    member_id: str


GOSSIP_CHANGES = {"up": Change.UP, "failed": Change.FAILED, "left": Change.REMOVED, "forgotten": Change.REMOVED}
SERF_CHANGES = {"Join": Change.UP, "Failed": Change.FAILED, "Leave": Change.REMOVED}
SERF_EVENT = re.compile(r"serf: EventMember(Join|Failed|Leave)[^:]*: (\S+)")


class Gossip(Agent):
    """An ephemeral gossip agent, which draws a new ID at each start. Like Serf, it sends plaintext."""

    def __init__(self, program: Path, host: Host, folder: Path, seeds: list[Host]) -> None:
        super().__init__(host, folder, program, [f"--join={','.join(map(address_of, seeds))}", "--cluster=incidents"])
        self.data_dir = None
        self.insecure = True

    def parse(self, line: str) -> Event | None:
        if not line.startswith("{"):
            return None
        match json.loads(line)["fields"]:
            case {"message": "started", "node": node}:
                return Event(Change.STARTED, node)
            case {"message": "membership", "member": member, "change": change} if change in GOSSIP_CHANGES:
                return Event(GOSSIP_CHANGES[change], member)
        return None

    def live_ids(self) -> set[str]:
        output = self.cli("members", "--json", "--status=live")
        return {member["id"] for member in json.loads(output)["members"]}


class Serf:
    """A Serf agent, whose ID is its name."""

    def __init__(self, host: Host, folder: Path, seeds: list[Host]) -> None:
        self.log = folder / f"{host.name}.log"
        self._host = host
        self._seeds = seeds

    def command(self) -> list[str]:
        identity = [f"-node={self._host.name}", f"-bind={address_of(self._host)}"]
        joins = [f"-retry-join={address_of(seed)}" for seed in self._seeds]
        return ["serf", "agent", *identity, "-retry-interval=1s", *joins]

    def parse(self, line: str) -> Event | None:
        if found := SERF_EVENT.search(line):
            return Event(SERF_CHANGES[found[1]], found[2])
        return None

    def live_ids(self) -> set[str]:
        output = self._host.run("serf members -format=json -status=alive|leaving")
        return {member["name"] for member in json.loads(output)["members"]}


Product = Gossip | Serf
# Creates an agent from its host, the folder for its files, and its seeds.
ProductFactory = Callable[[Host, Path, list[Host]], Product]
