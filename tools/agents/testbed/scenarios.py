"""Selects and runs scenarios: functions that report figures, and whose docstrings state the targets."""

import argparse
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import TypeVar

from .cluster import Setup
from .options import add_agent, add_program, add_selection
from .report import Report
from .system import ABORTS

S = TypeVar("S", bound=Setup)
Scenario = Callable[[S, Report], None]


def add_scenario_arguments(parser: argparse.ArgumentParser, scenarios: Sequence[Scenario[S]]) -> None:
    """Adds the scenarios to run and the agents to run them with."""
    add_selection(parser, "scenario", {scenario.__name__: scenario.__doc__ for scenario in scenarios})
    add_agent(parser)
    released_agent = "target/released/target/release/gossip"
    add_program(parser, "--released-agent", released_agent, "the agent of the last release")


def run_scenarios(scenarios: Sequence[Scenario[S]], selected: list[str], new_setup: Callable[[Path], S]) -> int:
    """Runs the selected scenarios, or all of them, each with the setup for a new folder. Returns the exit status."""
    by_name = {scenario.__name__: scenario for scenario in scenarios}
    missed = []
    for name in selected or by_name:
        report = Report(name)
        folder = disk_folder(report)
        with reporting_aborts(report):
            by_name[name](new_setup(folder), report)
        if report.misses:
            report.note(f"logs: {folder}")
            missed.append(name)
        else:
            shutil.rmtree(folder)
    if missed:
        print(f"missed: {', '.join(missed)}", file=sys.stderr)
        return 1
    return 0


@contextmanager
def reporting_aborts(report: Report) -> Iterator[None]:
    """Counts a failure in the block as a miss."""
    try:
        yield
    except ABORTS as error:
        report.check(False, f"aborted: {error}")


def disk_folder(report: Report) -> Path:
    """Creates a folder for a scenario's files that outlasts this program."""
    return Path(mkdtemp(prefix=f"gossip-{report.scenario}-"))
