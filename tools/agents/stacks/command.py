"""Puts examples on TAP devices, each beside its own 15 encrypted agents, and cuts the power of three agents.

One seed is switched off throughout. Every two seconds, an agent writes a key and publishes a message. An example fails
if an agent marks it as dead, if it does not report exactly the three as dead, or if an agent misses one of its echoes.
Finally, all agents overload it with messages, and it must recover.

It needs the command nft. The logs of failed examples are kept."""

import argparse
import shlex
import shutil
from contextlib import ExitStack
from pathlib import Path

from ..testbed.namespaces import memory_folder
from ..testbed.options import add_agent
from ..testbed.report import Report
from ..testbed.scenarios import disk_folder, reporting_aborts
from ..testbed.system import concurrently
from .members import Device
from .soak import Soak


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("examples", nargs="+", metavar="COMMAND", help="an example's command, to which its arguments are appended")
    add_agent(parser)
    add("--seconds", type=float, default=300, help="the time after the power loss (300)")


def passes(number: int, options: argparse.Namespace) -> bool:
    command = options.examples[number]
    report = Report(f"lan{number}")
    report.note(command)
    device = Device()
    with memory_folder() as folder:
        with reporting_aborts(report), ExitStack() as cleanup:
            soak = Soak(report.scenario, options.agent, device, folder, cleanup)
            soak.run(shlex.split(command), options.seconds)
            report.check(True, f"{command}: {soak.summary()}")
            for warning in soak.warnings():
                report.note(f"an agent warned: {warning}")
        if report.misses:
            keep_logs(folder, report)
            report.note("\n  ".join([f"the last output of {command}:", *device.last_lines]))
    return not report.misses


def keep_logs(folder: Path, report: Report) -> None:
    """Copies the logs to disk, because the private /run disappears with this program."""
    kept = disk_folder(report)
    for log in folder.rglob("*log"):
        copy = kept / log.relative_to(folder)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(log, copy)
    report.note(f"logs: {kept}")


def run(options: argparse.Namespace) -> int:
    results = concurrently(lambda number: passes(number, options), range(len(options.examples)))
    return 0 if all(results) else 1
