"""How to start gossip and Serf agents, parse their logs and query their member lists."""

import json
import re
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from namespaces import Host

PORT = 7946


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


@dataclass(frozen=True)
class Gossip:
    """A gossip agent, which draws a new ID at each start."""

    program: Path

    def command(self, name: str, host: Host, seeds: list[Host]) -> list[str]:
        return [
            str(self.program),
            "agent",
            f"--name={name}",
            f"--bind={_address(host)}",
            f"--join={','.join(map(_address, seeds))}",
            f"--socket={_socket(host)}",
            "--cluster=incidents",
            "--log-format=json",
        ]

    def parse(self, line: str) -> Event | None:
        if not line.startswith("{"):
            return None
        match json.loads(line)["fields"]:
            case {"message": "started", "node": node}:
                return Event(Change.STARTED, node)
            case {"message": "membership", "member": member, "change": change} if change in GOSSIP_CHANGES:
                return Event(GOSSIP_CHANGES[change], member)
        return None

    async def live_ids(self, host: Host) -> set[str]:
        output = await host.run(str(self.program), "members", "--json", "--status=live", f"--agent={_socket(host)}")
        return {member["id"] for member in json.loads(output)["members"]}


class Serf:
    """A Serf agent, whose ID is its name."""

    def command(self, name: str, host: Host, seeds: list[Host]) -> list[str]:
        joins = [f"-retry-join={_address(seed)}" for seed in seeds]
        return ["serf", "agent", f"-node={name}", f"-bind={_address(host)}", "-retry-interval=1s", *joins]

    def parse(self, line: str) -> Event | None:
        if found := SERF_EVENT.search(line):
            return Event(SERF_CHANGES[found[1]], found[2])
        return None

    async def live_ids(self, host: Host) -> set[str]:
        output = await host.run("serf", "members", "-format=json", "-status=alive|leaving")
        return {member["name"] for member in json.loads(output)["members"]}


Product = Gossip | Serf


def _address(host: Host) -> str:
    return f"{host.ip}:{PORT}"


def _socket(host: Host) -> str:
    return f"/run/{host.namespace}"
