"""Starts the agents and the device, and collects what each reports."""

import json
import re
from collections import deque
from collections.abc import Sequence
from pathlib import Path

from ..testbed.agent import PORT, Agent
from ..testbed.namespaces import Namespace, PipedProcess
from ..testbed.network import Host
from .lan import DEVICE_IP, TAP, gateway

CLUSTER = "stacks"
DEVICE_EVENT = re.compile(r" (joined|failed) and is \w+, at ([\d.]+):")


class Device:
    """An example on the TAP device."""

    piped: PipedProcess

    def __init__(self) -> None:
        self.joined_ips: set[str] = set()
        self.dead_ips: list[str] = []
        self.last_lines: deque[str] = deque(maxlen=20)

    def start(self, command: Sequence[str], router: Namespace, key_file: Path, seeds: list[str], log: Path) -> None:
        arguments = [TAP, str(key_file), CLUSTER, f"{DEVICE_IP}/24", gateway(0), *seeds]
        self.piped = router.spawn_piped(*command, *arguments, log=log, on_line=self._on_line)

    def _on_line(self, line: str) -> None:
        self.last_lines.append(line)
        if event := DEVICE_EVENT.search(line):
            if event[1] == "joined":
                self.joined_ips.add(event[2])
            else:
                self.dead_ips.append(event[2])


class Peer(Agent):
    """An agent with default timing, and what it knows about the device."""

    def __init__(self, host: Host, folder: Path, program: Path, key_file: Path, seeds: list[str]) -> None:
        flags = [f"--join={','.join(seeds)}", f"--cluster={CLUSTER}", f"--key-file={key_file}"]
        super().__init__(host, folder, program, flags)
        self.device_id: str | None = None
        # The membership changes of the device, such as `suspected` and `failed`.
        self.device_changes: list[str] = []
        # The device's latest key and message.
        self.applied: str | None = None
        self.pong: str | None = None
        self._processes: list[PipedProcess] = []

    def spawn(self) -> None:
        piped = self.host.spawn_piped(*self.command(), log=self.log, on_line=self._on_log)
        self.process = piped.process
        self._processes.append(piped)

    def watch_echoes(self) -> None:
        watchers = (["kv", "watch", "applied"], self._on_key), (["subscribe", "pong"], self._on_message)
        for arguments, on_line in watchers:
            command = [str(self.program), *arguments, "--json", f"--agent={self.socket}"]
            self._processes.append(self.host.spawn_piped(*command, log=self.folder / "echoes.log", on_line=on_line))

    def is_running(self) -> bool:
        """Returns whether the agent and its watchers are all running."""
        return all(piped.is_running() for piped in self._processes)

    def _on_log(self, line: str) -> None:
        match json.loads(line):
            case {"fields": {"message": "membership", "address": address, "member": member, "change": change}}:
                if address == f"{DEVICE_IP}:{PORT}":
                    self.device_id = member
                    self.device_changes.append(change)

    def _on_key(self, line: str) -> None:
        match _watcher_output(line):
            case {"owner": self.device_id, "value": {"text": text}}:
                self.applied = text

    def _on_message(self, line: str) -> None:
        match _watcher_output(line):
            case {"origin": self.device_id, "payload": {"text": text}}:
                self.pong = text


def _watcher_output(line: str) -> object:
    """Parses a line of a CLI watcher. It warns in plain text while its agent still waits for the absent seed."""
    return None if line.startswith("warning:") else json.loads(line)
