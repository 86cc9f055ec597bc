"""The job under the lease, which appends heartbeats to a shared journal: `job.py JOURNAL MACHINE`."""

import os
import signal
import sys
import time
from dataclasses import dataclass
from pathlib import Path

HEARTBEAT_SECONDS = 0.02
# The job keeps working after SIGTERM, so that an early release of the lease shows as an overlap.
SHUTDOWN_SECONDS = 0.5


@dataclass
class Run:
    """One process of the job, from its first heartbeat to its last."""

    machine: str
    start: float
    end: float


def read_runs(journal: Path) -> list[Run]:
    """Returns the runs in the order in which they started."""
    runs: dict[str, Run] = {}
    *lines, _incomplete = journal.read_text().split("\n")
    for line in lines:
        pid, machine, now = line.split()
        run = runs.setdefault(pid, Run(machine, float(now), float(now)))
        run.end = float(now)
    return list(runs.values())


def main() -> None:
    journal, machine = sys.argv[1:]
    # The timer's SIGALRM ends the process.
    signal.signal(signal.SIGTERM, lambda *_: signal.setitimer(signal.ITIMER_REAL, SHUTDOWN_SECONDS))
    with open(journal, "ab", buffering=0) as file:
        while True:
            file.write(f"{os.getpid()} {machine} {time.monotonic()}\n".encode())
            time.sleep(HEARTBEAT_SECONDS)


if __name__ == "__main__":
    main()
