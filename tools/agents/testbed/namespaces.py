"""Runs commands in Linux namespaces that disappear with this program."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen
from tempfile import TemporaryDirectory
from threading import Thread
from time import monotonic
from typing import IO

from .system import ENVIRONMENT, Failure, run

PROGRAMS = "ip", "nsenter", "setpriv", "unshare"

ISOLATED = "AGENTS_ISOLATED"
# The first process of the PID namespace. It stays a shell, because a shell reaps the orphans that it inherits.
INIT = 'mount -t tmpfs -o mode=700 none /run && "$@"; exit'
# The default capacity of a pipe on Linux.
PIPE_BYTES = 65_536

_serial = count()


def isolate() -> None:
    """Restarts this program with its own network, process tree and /run, and returns in the restarted program.

    However the program ends, the kernel then kills every agent and removes every namespace."""
    # Ctrl-C need not unwind the stack or wait for threads.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    if os.getppid() == 1 and ISOLATED in os.environ:
        return
    # `unshare` ignores SIGINT and SIGTERM. So this process stays as its parent, whose death kills it.
    die_with_parent = ["setpriv", "--pdeathsig=KILL"]
    unshare = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
    program = [sys.executable, "-u", *sys.orig_argv[1:]]
    command = [*die_with_parent, *unshare, "sh", "-c", INIT, "init", *program]
    sys.exit(subprocess.call(command, env=os.environ | {ISOLATED: "1"}))


@contextmanager
def memory_folder() -> Iterator[Path]:
    """Yields a temporary folder in the private /run, where a busy disk delays neither agents nor their log readers."""
    with TemporaryDirectory(dir="/run") as folder:
        yield Path(folder)


class PipedProcess:
    """A process, and a thread that appends its output to a log and passes each line to a function."""

    def __init__(self, process: Popen[bytes], log: Path, on_line: Callable[[str], None]) -> None:
        self.process = process
        self._log = log
        self._has_read_all = False
        self._busy_since: float | None = None
        self._thread = Thread(target=self._read, args=[log.open("ab", buffering=0), on_line], daemon=True)
        self._thread.start()

    def _read(self, log: IO[bytes], on_line: Callable[[str], None]) -> None:
        assert self.process.stdout
        incomplete = b""
        with log, self.process.stdout as output:
            # Each read empties the pipe, so that `backlog_seconds` also covers the time that a line waits for its turn.
            while batch := os.read(output.fileno(), PIPE_BYTES):
                self._busy_since = monotonic()
                log.write(batch)
                *lines, incomplete = (incomplete + batch).split(b"\n")
                for line in lines:
                    on_line(line.decode().rstrip())
                self._busy_since = None
        if incomplete:
            on_line(incomplete.decode().rstrip())
        self._has_read_all = True

    def backlog_seconds(self) -> float:
        """Returns how long ago the thread read the lines that it is still handling, or 0 if there are none."""
        busy_since = self._busy_since
        # A thread that `on_line` has ended is not slow. `wait` reports that failure.
        if busy_since is None or not self.is_running():
            return 0
        return monotonic() - busy_since

    def is_running(self) -> bool:
        return self._thread.is_alive()

    def wait(self, timeout: float = 60) -> None:
        """Waits until the process has exited and its last line is handled."""
        self.process.wait(timeout)
        self._thread.join(timeout)
        if not self._has_read_all:
            raise Failure(f"the output in {self._log} could not be read to its end")


class Namespace:
    """A network namespace. `cleanup` stops its processes and removes it before the next scenario."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self.netns = f"ns{next(_serial)}"
        self.enter = ["nsenter", f"--net=/run/netns/{self.netns}"]
        run("ip", "netns", "add", self.netns)
        cleanup.callback(run, "ip", "netns", "delete", self.netns)

    def run(self, command: str, stdin: str = "") -> str:
        """Runs a command, whose arguments contain no spaces, and returns its output."""
        return run(*self.enter, *command.split(), stdin=stdin)

    def configure(self, *ip_commands: str) -> None:
        self.run("ip -batch -", stdin="\n".join(ip_commands))

    def nft(self, rules: str) -> None:
        self.run("nft -f -", stdin=f"{rules}\n")

    def enable_forwarding(self) -> None:
        self.run("tee /proc/sys/net/ipv4/ip_forward", stdin="1")

    def spawn(self, *command: str | Path, log: Path) -> Popen[bytes]:
        """Starts a process that appends its output to a file."""
        with log.open("ab") as file:
            return self._start(*command, output=file)

    def spawn_piped(self, *command: str | Path, log: Path, on_line: Callable[[str], None]) -> PipedProcess:
        """Like `spawn`, but also passes each line to a function, which runs in another thread."""
        return PipedProcess(self._start(*command, output=PIPE), log, on_line)

    def _start(self, *command: str | Path, output: IO[bytes] | int) -> Popen[bytes]:
        process = Popen([*self.enter, *command], stdin=DEVNULL, stdout=output, stderr=STDOUT, env=ENVIRONMENT)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process
