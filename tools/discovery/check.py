#!/usr/bin/env python3
"""Checks service discovery with real agents and their real clients, and fails if a scenario misses its target.

It needs Linux, root, and the programs ip, nsenter, openssl, curl, haproxy, prometheus and openapi-spec-validator.
`.ci/run discovery` builds the agents and runs all scenarios. The logs of a scenario that fails are kept."""

import argparse
import os
import signal
import sys
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "streams"))

from report import Report
from scenarios.haproxy import haproxy
from scenarios.idle import idle
from scenarios.openapi import openapi
from scenarios.prometheus import prometheus
from testbed.cluster import Setup
from testbed.run import TARGET, reporting

# The quick ones first.
SCENARIOS: dict[str, Callable[[Setup, Report], None]] = {
    scenario.__name__: scenario for scenario in (openapi, prometheus, haproxy, idle)
}


def parse_arguments() -> argparse.Namespace:
    scenarios = "\n".join(f"  {name:12}{scenario.__doc__}" for name, scenario in SCENARIOS.items())
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"scenarios:\n{scenarios}", formatter_class=formatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="the scenarios to run (all by default)")
    for flag, default, purpose in (
        ("--agent", "release/gossip", "the agent to check"),
        ("--released-agent", "released/5bf2f5d-agent/target/release/gossip", "the baseline of `idle`"),
    ):
        parser.add_argument(
            flag, type=Path, default=TARGET / default, metavar="FILE", help=f"{purpose} (target/{default})"
        )
    options = parser.parse_args()
    if unknown := [name for name in options.scenarios if name not in SCENARIOS]:
        parser.error(f"no scenario {unknown[0]}; choose from {', '.join(SCENARIOS)}")
    return options


def passes(name: str, options: argparse.Namespace) -> bool:
    with reporting(name) as (report, folder):
        # No scenario runs the program `reliable`.
        SCENARIOS[name](Setup(options.agent, options.released_agent, Path(os.devnull), "udp", folder), report)
    return not report.misses


def main() -> None:
    options = parse_arguments()
    # Unwinding ends the processes and removes the namespaces.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    failed = [name for name in options.scenarios or SCENARIOS if not passes(name, options)]
    if failed:
        sys.exit(f"missed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
