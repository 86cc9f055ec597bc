"""The run of one measurement: its report, and the folder for its logs."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from subprocess import TimeoutExpired
from tempfile import mkdtemp

from report import Report

from testbed.system import Failure

TARGET = Path(__file__).resolve().parents[3] / "target"


@contextmanager
def reporting(name: str) -> Iterator[tuple[Report, Path]]:
    """Yields a report and a new folder. A failure in the block counts as a miss, and a miss keeps the folder."""
    folder = Path(mkdtemp(prefix=f"gossip-{name}-"))
    report = Report(name)
    try:
        yield report, folder
    except (Failure, HTTPException, OSError, TimeoutExpired) as error:
        report.check(False, f"aborted: {error}")
    if report.misses:
        report.note(f"logs: {folder}")
    else:
        shutil.rmtree(folder)
