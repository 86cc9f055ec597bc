"""Puts examples on TAP devices, each beside its own 15 encrypted agents, and cuts the power of three agents.

One seed is switched off throughout. Every two seconds, an agent writes a key and publishes a message. An example fails
if an agent marks it as dead, if it does not report exactly the three as dead, or if an agent misses one of its echoes.
Finally, all agents overload it with messages, and it must recover.

It needs the command nft. The logs of failed examples are kept."""

import argparse
import shlex
from contextlib import ExitStack

from ..testbed.options import add_agent
from ..testbed.report import Report
from ..testbed.scenarios import scenario_folder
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
    with scenario_folder(report) as folder, ExitStack() as cleanup:
        soak = Soak(report.scenario, options.agent, device, folder, cleanup)
        soak.run(shlex.split(command), options.seconds)
        report.check(True, f"{command}: {soak.summary()}")
        for warning in soak.warnings():
            report.note(f"an agent warned: {warning}")
    if report.misses:
        report.note("\n  ".join([f"the last output of {command}:", *device.last_lines]))
    return not report.misses


def run(options: argparse.Namespace) -> int:
    results = concurrently(lambda number: passes(number, options), range(len(options.examples)))
    return 0 if all(results) else 1
