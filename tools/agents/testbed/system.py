"""Commands, threads and waiting, with failures propagated to the scenario."""

import os
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from threading import Event
from typing import TypeVar

T = TypeVar("T")
R = TypeVar("R")

REPOSITORY = Path(__file__).resolve().parents[3]
# The environment of every command. The caller's own settings must not configure the agents.
ENVIRONMENT = {"PATH": os.environ["PATH"]}
POLL_SECONDS = 0.05


class Failure(Exception):
    """A scenario or an incident cannot continue."""


# The errors that end only the current scenario or incident. Any other is a bug in this package.
ABORTS = (Failure, HTTPException, OSError, subprocess.TimeoutExpired)


def run(*command: str | Path, stdin: str = "") -> str:
    """Runs a command to completion and returns its output."""
    ended = subprocess.run(command, input=stdin, capture_output=True, text=True, env=ENVIRONMENT, check=False)
    if ended.returncode:
        raise Failure(f"`{' '.join(map(str, command))}` failed: {(ended.stderr or ended.stdout).strip()}")
    return ended.stdout


def stragglers(
    items: Iterable[T], is_done: Callable[[T], bool], timeout: float, pause: float = POLL_SECONDS
) -> list[T]:
    """Polls each item until it is done. Returns those that are not done at the timeout."""
    deadline = time.monotonic() + timeout
    pending = list(items)
    while (pending := [item for item in pending if not is_done(item)]) and time.monotonic() < deadline:
        time.sleep(pause)
    return pending


def wait_for(what: str, items: Iterable[T], is_done: Callable[[T], bool], timeout: float = 60) -> None:
    """Polls each item until it is done, and fails at the timeout."""
    if late := stragglers(items, is_done, timeout):
        raise Failure(f"timed out after {timeout:g} s waiting for {what}: {', '.join(map(str, late))}")


def wait_until(what: str, is_done: Callable[[], bool], timeout: float = 60, pause: float = POLL_SECONDS) -> None:
    """Polls a condition until it holds, and fails at the timeout."""
    if stragglers([what], lambda _: is_done(), timeout, pause):
        raise Failure(f"timed out after {timeout:g} s waiting for {what}")


def concurrently(action: Callable[[T], R], items: Sequence[T]) -> list[R]:
    """Applies an action to each item in a thread of its own, and returns the results in order."""
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(action, items))


@contextmanager
def repeating(action: Callable[[], object], pause: float) -> Iterator[None]:
    """Repeats an action in a thread while the block runs. Its exception is raised at the end of the block."""
    stop = Event()

    def repeat() -> None:
        while not stop.wait(pause):
            action()

    with ThreadPoolExecutor(1) as pool:
        thread = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        thread.result()
