"""`gossip lease` under a service manager."""

import sys
import time
from pathlib import Path

from .machine import Machine

JOB = Path(__file__).resolve().with_name("job.py")
# Longer than a takeover, so that a restarted holder cannot stand in for a broken standby.
RESTART_SECONDS = 3


class Contender:
    """Runs the job or waits for its lease. `exits` has the exit status of each CLI that ended."""

    def __init__(self, machine: Machine, journal: Path, lease: str) -> None:
        self.machine = machine
        self.exits: list[int] = []
        job = [sys.executable, str(JOB), str(journal), machine.name]
        self._arguments = ["lease", lease, f"--agent={machine.socket}", "--", *job]
        self._start()

    def _start(self) -> None:
        self._restart_at: float | None = None
        log = self.machine.folder / "lease.log"
        self.process = self.machine.host.spawn(self.machine.program, *self._arguments, log=log)

    def supervise(self) -> None:
        if self.process.poll() is None:
            return
        if self._restart_at is None:
            self.exits.append(self.process.returncode)
            self._restart_at = time.monotonic() + RESTART_SECONDS
        elif time.monotonic() >= self._restart_at and self.machine.is_ready():
            self._start()
