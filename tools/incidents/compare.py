#!/usr/bin/env python3
"""Runs gossip and Serf agents side by side through ordinary incidents, and fails if gossip does worse.

It needs Linux, root, and the commands serf, ip, tc, nft, unshare and nsenter. `.ci/run incidents` builds the agent and
runs all incidents. Each agent has default timing, three seeds and its own network namespace.

columns, as gossip/Serf:
  seconds  from the incident's last step until every running member lists exactly the running members as live, and
           keeps doing so for 15 s; `never` if that is not within 120 s of the incident's start
  false    reports of a running member's death, unless they count as `other`
  other    reports of a crash, or of a member that a cut or a 10 s pause separates from the reporter, until 10 s after
           that fault ends
  kB       IP bytes sent, over the same period for both products
  lag      this program's longest scheduling delay in seconds; above 1, the incident is not measured

Member lists are rebuilt from the logs, and checked against the `members` commands. The incident `control` always runs,
and checks that false deaths are counted.

exit status:
  1  gossip reports a false death outside `control`, is never right, or needs more than 1.25 times Serf's time plus 3 s
  2  an incident could not be measured"""

import argparse
import asyncio
import os
import shutil
import sys
from dataclasses import replace
from pathlib import Path

from formats import TEXT_HEADER, json_row, markdown_table, text_row
from incidents import CONTROL, INCIDENTS, Incident
from measurement import Setup, measure
from namespaces import Failure, isolate
from products import Gossip
from results import Comparison

AGENT = Path(__file__).resolve().parents[2] / "target/release/gossip"
COMMANDS = "serf", "ip", "tc", "nft", "unshare", "nsenter"


def new_parser() -> argparse.ArgumentParser:
    listed = "\n".join(f"  {name:20}{incident.description}" for name, incident in INCIDENTS.items())
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"incidents:\n{listed}", formatter_class=formatter)
    add = parser.add_argument
    add("incidents", nargs="*", metavar="INCIDENT", help="the incidents to run (all by default)")
    add("--agent", type=program, default=AGENT, metavar="FILE", help="the agent to measure (target/release/gossip)")
    add("--old-agent", type=program, metavar="FILE", help="an older agent to mix into the gossip cluster")
    add("--old-share", type=float, metavar="SHARE", help="the share of each site that runs --old-agent, from 0 to 1")
    add("--nodes", type=int, help="agents per cluster, from 3 to 500 (12, or 40 for split-slow-link)")
    add("--seed", type=int, default=1, help="selects the affected members, not the agents' timing (1)")
    add("--jobs", type=int, default=4, help="concurrent incidents (4)")
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--json", action="store_true", help="print one object per incident")
    output.add_argument("--markdown", action="store_true", help="print a Markdown table, with progress on stderr")
    return parser


def program(path: str) -> Path:
    """Makes a path absolute, so that `./gossip` is not looked up in PATH."""
    return Path(path).absolute()


def parse_options() -> argparse.Namespace:
    parser = new_parser()
    options = parser.parse_args()
    if unknown := [name for name in options.incidents if name not in INCIDENTS]:
        parser.error(f"no incident {unknown[0]}; choose from {', '.join(INCIDENTS)}")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if options.nodes is not None and not 3 <= options.nodes <= 500:
        parser.error("--nodes must be from 3 to 500")
    if (options.old_agent is None) != (options.old_share is None):
        parser.error("--old-agent and --old-share require each other")
    if options.old_share is not None and not 0 <= options.old_share <= 1:
        parser.error("--old-share must be from 0 to 1")
    for command in filter(None, (options.agent, options.old_agent, *COMMANDS)):
        if not shutil.which(command):
            parser.error(f"{command} is missing or not executable")
    if os.geteuid() != 0:
        parser.error("network namespaces require root")
    return options


def chosen_incidents(options: argparse.Namespace) -> list[Incident]:
    names = {CONTROL, *(options.incidents or INCIDENTS)}
    chosen = [incident for name, incident in INCIDENTS.items() if name in names]
    return [replace(incident, nodes=options.nodes or incident.nodes) for incident in chosen]


async def compare(options: argparse.Namespace) -> int:
    """Prints each row as soon as it is measured, and returns the exit status."""
    setup = Setup(
        agent=Gossip(options.agent),
        old_agent=Gossip(options.old_agent or options.agent),
        old_share=options.old_share or 0,
        seed=options.seed,
    )
    jobs = asyncio.Semaphore(options.jobs)
    progress = sys.stderr if options.markdown else sys.stdout

    async def report(incident: Incident) -> Comparison | None:
        try:
            async with jobs:
                row = await measure(incident, setup)
        except (Failure, OSError) as error:
            print(f"{incident.name}: not measured: {error}", file=sys.stderr)
            return None
        print(json_row(row) if options.json else text_row(row), file=progress)
        return row

    if not options.json:
        print(TEXT_HEADER, file=progress)
    incidents = chosen_incidents(options)
    rows = [row for row in await asyncio.gather(*map(report, incidents)) if row]
    if options.markdown:
        print(markdown_table(rows))
    if len(rows) < len(incidents):
        return 2
    return 1 if any(row.faults() for row in rows) else 0


def main() -> None:
    options = parse_options()
    isolate()
    sys.exit(asyncio.run(compare(options)))


if __name__ == "__main__":
    main()
