#!/usr/bin/env python3
"""Measures gossip over streams with real agents in network namespaces, and fails if a figure misses its target.

It needs Linux, root, and the programs ip, ss, tc, nft, nsenter, openssl, haproxy and tcpdump. `.ci/run streams` builds
the agents and runs all rows. The logs of a row that fails are kept."""

import argparse
import signal
import sys
from collections.abc import Callable
from pathlib import Path

from report import Report
from rows.certificates import certificates
from rows.failures import crash, loss, partition
from rows.formation import formation
from rows.link import link
from rows.migration import migration
from rows.overload import silent, stall
from rows.proxy import proxy
from testbed.cluster import TRANSPORTS, Setup
from testbed.run import TARGET, reporting

# The quick ones first.
ROWS: dict[str, Callable[[Setup, Report], None]] = {
    row.__name__: row
    for row in (formation, certificates, link, stall, silent, crash, proxy, migration, partition, loss)
}


def parse_arguments() -> argparse.Namespace:
    rows = "\n".join(f"  {name:14}{row.__doc__}" for name, row in ROWS.items())
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"rows:\n{rows}", formatter_class=formatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="the rows to run (all by default)")
    parser.add_argument("--over", choices=TRANSPORTS, default="tls", help="for rows without a transport of their own")
    for flag, default, purpose in (
        ("--agent", "release/gossip", "the agent to measure"),
        ("--released-agent", "released/5bf2f5d-agent/target/release/gossip", "the agent that `migration` starts from"),
        ("--reliable", "release/reliable", "the program in ./reliable, for `link`"),
    ):
        parser.add_argument(
            flag, type=Path, default=TARGET / default, metavar="FILE", help=f"{purpose} (target/{default})"
        )
    options = parser.parse_args()
    if unknown := [name for name in options.rows if name not in ROWS]:
        parser.error(f"no row {unknown[0]}; choose from {', '.join(ROWS)}")
    return options


def passes(name: str, options: argparse.Namespace) -> bool:
    with reporting(name) as (report, folder):
        ROWS[name](Setup(options.agent, options.released_agent, options.reliable, options.over, folder), report)
    return not report.misses


def main() -> None:
    options = parse_arguments()
    # Unwinding ends the processes and removes the namespaces.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    failed = [name for name in options.rows or ROWS if not passes(name, options)]
    if failed:
        sys.exit(f"missed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
