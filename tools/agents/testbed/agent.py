"""An agent process, and the operations that scenarios perform on it."""

import json
import re
import subprocess
import time
from pathlib import Path
from typing import Any

from . import api
from .api import Json, Subscription
from .network import Host
from .system import Failure, run, wait_for

PORT = 7946


def address_of(host: Host) -> str:
    return f"{host.ip}:{PORT}"


def write_secret(file: Path, secret: str) -> Path:
    """Writes a file that only its owner can read, and returns its path."""
    file.touch(mode=0o600)
    file.write_text(secret)
    return file


def new_key_file(program: Path, folder: Path) -> Path:
    return write_secret(folder / "keys", run(program, "seal", "generate"))


class Agent:
    """An agent on a host of its own. Its data directory makes it the same member after a restart."""

    process: subprocess.Popen[bytes]

    def __init__(self, host: Host, folder: Path, program: Path, flags: list[str]) -> None:
        self.host = host
        self.program = program
        self.flags = flags
        self.name = host.name
        self.address = address_of(host)
        self.bind = self.address
        self.folder = folder / self.name
        self.folder.mkdir()
        self.socket = self.folder / "socket"
        self.log = self.folder / "log"
        self.data_dir: Path | None = self.folder / "data"
        self.insecure = False
        self._event_streams: list[Subscription] = []

    def __str__(self) -> str:
        return self.name

    def command(self) -> list[str]:
        # 0.1.4 ignores these environment variables, but rejects their flags. A data directory overrides the first.
        environment = ["env", "GOSSIP_EPHEMERAL=yes"]
        if self.insecure:
            environment.append("GOSSIP_INSECURE=yes")
        identity = [f"--name={self.name}", f"--bind={self.bind}", f"--advertise={self.address}"]
        files = [f"--socket={self.socket}"]
        if self.data_dir:
            files.append(f"--data-dir={self.data_dir}")
        return [*environment, str(self.program), "agent", *identity, *files, "--log-format=json", *self.flags]

    def spawn(self) -> None:
        """Starts the process without waiting for it."""
        self.process = self.host.spawn(*self.command(), log=self.log)

    def attach(self) -> None:
        """Waits for the API, and records the agent's events from its start."""
        wait_for("the API", [self], Agent._answers)
        self._event_streams.append(Subscription(api.request(self.socket, "GET", "/v1/events?last=100")))

    def _answers(self) -> bool:
        if self.process.poll() is not None:
            raise Failure(f"{self} exited with status {self.process.returncode}: {self.log.read_text()[-500:]}")
        try:
            return bool(self.call("GET", "/v1/info"))
        except (FileNotFoundError, ConnectionError):
            return False

    def start(self) -> None:
        self.spawn()
        self.attach()

    def start_and_wait(self) -> None:
        """Starts the process and runs `gossip wait`, as an operator would. Unlike `start`, it records no events."""
        self.spawn()
        self.cli("wait")

    def leave(self) -> None:
        self.process.terminate()
        self.process.wait(60)

    def crash(self) -> None:
        self.process.kill()
        self.process.wait()

    def cli(self, *arguments: str) -> str:
        """Runs a CLI command against this agent, and fails unless it succeeds."""
        return run(self.program, *arguments, f"--agent={self.socket}")

    def call(self, method: str, route: str, body: bytes | Json | None = None) -> Any:
        with api.request(self.socket, method, route, body) as response:
            return json.loads(response.read() or "null")

    def members(self, status: str = "up") -> set[str]:
        return {member["name"] for member in self.call("GET", "/v1/members") if member["status"] == status}

    def events(self, kind: str) -> list[Json]:
        """Returns the events of one kind, over all restarts."""
        if any(stream.of_kind("lagged") for stream in self._event_streams):
            raise Failure(f"{self} lost events, so they cannot be counted")
        return [event for stream in self._event_streams for event in stream.of_kind(kind)]

    def set_key(self, key: str, value: str) -> None:
        self.call("PUT", f"/v1/kv/{key}", value.encode())

    def keys(self) -> dict[str, str]:
        return {entry["key"]["text"]: entry["value"]["text"] for entry in self.call("GET", "/v1/kv")}

    def publish(self, topic: str, payload: str) -> None:
        self.call("POST", f"/v1/topics/{topic}", payload.encode())

    def subscribe(self, topic: str) -> Subscription:
        return Subscription(api.request(self.socket, "GET", f"/v1/topics/{topic}"))

    def query(self, name: str, *members: "Agent") -> dict[str, str]:
        """Returns the responses within the default timeout, by member. Queries all members if none are given."""
        query = {"name": name, "members": [member.name for member in members]}
        with api.request(self.socket, "POST", "/v1/query", query) as response:
            lines = list(api.server_sent_events(response))
        return {line["name"]: line["payload"]["text"] for line in lines if line["kind"] == "answer"}

    def metric(self, name: str) -> int:
        with api.request(self.socket, "GET", "/metrics") as response:
            sample = re.search(rf"^{name} (\S+)$", response.read().decode(), re.MULTILINE)
        if not sample:
            raise Failure(f"{self} has no metric {name}")
        return int(float(sample[1]))

    def log_entries(self) -> list[Json]:
        """Returns the complete entries of the log, over all restarts."""
        return [json.loads(line) for line in self.log.read_text().splitlines() if line.endswith("}")]

    def logged(self, *levels: str) -> list[Json]:
        """Returns the fields of the log entries at these levels, such as `WARN`."""
        return [entry["fields"] for entry in self.log_entries() if entry["level"] in levels]

    def peak_memory(self) -> int:
        """Returns the peak resident set size in bytes."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) * 1024

    def memory(self, field: str) -> int:
        """Returns a field of `smaps_rollup`, such as `Rss` or `Pss`, in bytes."""
        rollup = Path(f"/proc/{self.process.pid}/smaps_rollup").read_text()
        return int(rollup.partition(f"\n{field}:")[2].split()[0]) * 1024

    def cpu_seconds(self) -> float:
        """Returns the CPU time of all threads. The ticks in /proc are too coarse for an idle agent."""
        # The value of clock_getcpuclockid(3), which Python lacks.
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def open_files(self) -> int:
        return len(list(Path(f"/proc/{self.process.pid}/fd").iterdir()))
