"""Parses a measurement tool's command line and runs its rows."""

import argparse
import shutil
import signal
import sys
from collections.abc import Callable, Sequence
from http.client import HTTPException
from pathlib import Path
from subprocess import TimeoutExpired
from tempfile import mkdtemp

from report import Report

from testbed.cluster import Setup
from testbed.system import Failure

TARGET = Path(__file__).resolve().parents[3] / "target"

Row = Callable[[Setup, Report], None]


def new_parser(description: str | None, rows: Sequence[Row], release: str) -> argparse.ArgumentParser:
    """Returns a parser for the rows to run and the agents to run them with."""
    listed = "\n".join(f"  {row.__name__:14}{row.__doc__}" for row in rows)
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=description, epilog=f"rows:\n{listed}", formatter_class=formatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="the rows to run (all by default)")
    add_program(parser, "--agent", "release/gossip", "the agent to measure")
    add_program(parser, "--released-agent", f"released/{release}-agent/target/release/gossip", f"the {release} agent")
    return parser


def add_program(parser: argparse.ArgumentParser, flag: str, default: str, purpose: str) -> None:
    parser.add_argument(flag, type=Path, default=TARGET / default, metavar="FILE", help=f"{purpose} (target/{default})")


def run_rows(parser: argparse.ArgumentParser, rows: Sequence[Row]) -> None:
    """Runs the rows that the command line names, and exits with an error if one misses its target."""
    options, by_name = parser.parse_args(), {row.__name__: row for row in rows}
    if unknown := [name for name in options.rows if name not in by_name]:
        parser.error(f"no row {unknown[0]}; choose from {', '.join(by_name)}")
    # Unwinding stops the processes and removes the namespaces.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if failed := [name for name in options.rows or by_name if not passes(by_name[name], options)]:
        sys.exit(f"missed: {', '.join(failed)}")


def passes(row: Row, options: argparse.Namespace) -> bool:
    """Runs a row in a new folder. A failure counts as a miss, and a miss keeps the folder."""
    folder = Path(mkdtemp(prefix=f"gossip-{row.__name__}-"))
    report = Report(row.__name__)
    try:
        row(Setup(options.agent, options.released_agent, options.reliable, options.over, folder), report)
    except (Failure, HTTPException, OSError, TimeoutExpired) as error:
        report.check(False, f"aborted: {error}")
    if report.misses:
        report.note(f"logs: {folder}")
    else:
        shutil.rmtree(folder)
    return not report.misses
