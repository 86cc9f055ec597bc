"""Starts the agents and the device, and collects what each reports."""

import asyncio
import json
import re
from asyncio.subprocess import Process
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path

from lan import DEVICE_IP, TAP, gateway
from namespaces import Host
from products import PORT

CLUSTER = "stacks"
DEVICE_EVENT = re.compile(r" (joined|failed) and is \w+, at ([\d.]+):")


class Processes:
    """The processes of one member, each with a function that reads its lines."""

    def __init__(self) -> None:
        self._readers: dict[Process, asyncio.Task[None]] = {}

    def add(self, process: Process, on_line: Callable[[str], None]) -> None:
        self._readers[process] = asyncio.create_task(_read(process, on_line))

    def all_running(self) -> bool:
        return not any(reader.done() for reader in self._readers.values())

    def kill(self) -> None:
        for process, reader in self._readers.items():
            reader.cancel()
            process.kill()


async def _read(process: Process, on_line: Callable[[str], None]) -> None:
    assert process.stdout
    async for line in process.stdout:
        on_line(line.decode().rstrip())


class Device:
    """An example on the TAP device."""

    def __init__(self) -> None:
        self.joined_ips: set[str] = set()
        self.dead_ips: list[str] = []
        self.last_lines: deque[str] = deque(maxlen=20)
        self.processes = Processes()

    async def start(self, command: Sequence[str], router: Host, key_file: Path, seeds: list[str]) -> None:
        arguments = [TAP, str(key_file), CLUSTER, f"{DEVICE_IP}/24", gateway(0), *seeds]
        self.processes.add(await router.spawn(*command, *arguments), self._on_line)

    def _on_line(self, line: str) -> None:
        self.last_lines.append(line)
        if event := DEVICE_EVENT.search(line):
            if event[1] == "joined":
                self.joined_ips.add(event[2])
            else:
                self.dead_ips.append(event[2])


class Agent:
    """An agent with default timing, and what it knows about the device."""

    def __init__(self, program: Path, host: Host) -> None:
        self.host = host
        self.device_id: str | None = None
        # The membership changes of the device, such as `suspected` and `failed`.
        self.device_changes: list[str] = []
        self.warnings: set[str] = set()
        # The device's latest key and message.
        self.applied: str | None = None
        self.pong: str | None = None
        self.processes = Processes()
        self._program = str(program)
        self._socket = f"/run/{host.namespace}"

    async def start(self, key_file: Path, seeds: list[str]) -> None:
        process = await self.host.spawn(
            self._program,
            "agent",
            f"--name={self.host.namespace}",
            f"--bind={self.host.ip}:{PORT}",
            f"--join={','.join(seeds)}",
            f"--socket={self._socket}",
            f"--data-dir={self._socket}.data",
            f"--cluster={CLUSTER}",
            f"--key-file={key_file}",
            "--log-format=json",
        )
        self.processes.add(process, self._on_log)

    async def watch_echoes(self) -> None:
        for command, on_line in (("kv", "watch", "applied"), self._on_key), (("subscribe", "pong"), self._on_message):
            process = await self.host.spawn(self._program, *command, "--json", f"--agent={self._socket}")
            self.processes.add(process, on_line)

    async def run(self, *command: str) -> None:
        await self.host.run(self._program, *command, f"--agent={self._socket}")

    def _on_log(self, line: str) -> None:
        match json.loads(line):
            case {"fields": {"message": "membership", "address": address, "member": member, "change": change}}:
                if address == f"{DEVICE_IP}:{PORT}":
                    self.device_id = member
                    self.device_changes.append(change)
            case {"level": "WARN" | "ERROR", "fields": {"message": message}}:
                self.warnings.add(message)

    def _on_key(self, line: str) -> None:
        match json.loads(line):
            case {"owner": self.device_id, "value": {"text": text}}:
                self.applied = text

    def _on_message(self, line: str) -> None:
        match json.loads(line):
            case {"origin": self.device_id, "payload": {"text": text}}:
                self.pong = text
