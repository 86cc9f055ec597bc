"""Runs gossip and Serf agents side by side through ordinary incidents, and fails if gossip does worse.

It needs the commands serf, tc and nft. Each agent has default timing, three seeds and its own network namespace.

columns, as gossip/Serf:
  seconds  from the incident's last step until every running member lists exactly the running members as live, and
           keeps doing so for 15 s; `never` if that is not within 120 s of the incident's start
  false    reports of a running member's death, unless they count as `other`
  other    reports of a crash, or of a member that a cut or a 10 s pause separates from the reporter, until 10 s after
           that fault ends
  kB       IP bytes sent, over the same period for both products
  lag      this program's longest delay in scheduling or log reading, in seconds; above 1, the incident is not measured

Member lists are rebuilt from the logs, and checked against the `members` commands. The incident `control` always runs,
and checks that false deaths are counted.

exit status:
  1  gossip reports a false death outside `control`, is never right, or needs more than 1.25 times Serf's time plus 3 s
  2  an incident could not be measured"""

import argparse
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import replace

from ..testbed.options import UsageError, add_agent, add_selection, program_path, require
from ..testbed.system import ABORTS
from .formats import TEXT_HEADER, json_row, markdown_table, text_row
from .incidents import CONTROL, INCIDENTS, Incident
from .measurement import Benchmark, measure
from .results import Comparison


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_selection(parser, "incident", {name: incident.description for name, incident in INCIDENTS.items()})
    add_agent(parser)
    add = parser.add_argument
    add("--old-agent", type=program_path, metavar="FILE", help="an older agent to mix into the gossip cluster")
    add("--old-share", type=float, metavar="SHARE", help="the share of each site that runs --old-agent, from 0 to 1")
    add("--nodes", type=int, help="agents per cluster, from 3 to 500 (12, or 40 for split-slow-link)")
    add("--seed", type=int, default=1, help="selects the affected members, not the agents' timing (1)")
    add("--jobs", type=int, default=4, help="concurrent incidents (4)")
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--json", action="store_true", help="print one object per incident")
    output.add_argument("--markdown", action="store_true", help="print a Markdown table, with progress on stderr")


def check_options(options: argparse.Namespace) -> None:
    if options.jobs < 1:
        raise UsageError("--jobs must be at least 1")
    if options.nodes is not None and not 3 <= options.nodes <= 500:
        raise UsageError("--nodes must be from 3 to 500")
    if (options.old_agent is None) != (options.old_share is None):
        raise UsageError("--old-agent and --old-share require each other")
    if options.old_share is not None and not 0 <= options.old_share <= 1:
        raise UsageError("--old-share must be from 0 to 1")
    require(options.agent, options.old_agent or options.agent, "serf", "tc", "nft")


def chosen_incidents(options: argparse.Namespace) -> list[Incident]:
    names = {CONTROL, *(options.selected or INCIDENTS)}
    chosen = [incident for name, incident in INCIDENTS.items() if name in names]
    return [replace(incident, nodes=options.nodes or incident.nodes) for incident in chosen]


def measure_all(incidents: list[Incident], options: argparse.Namespace) -> list[Comparison]:
    """Prints each comparison as soon as it is measured. Returns them in the order of their incidents."""
    benchmark = Benchmark(
        agent=options.agent,
        old_agent=options.old_agent or options.agent,
        old_share=options.old_share or 0,
        seed=options.seed,
    )
    progress = sys.stderr if options.markdown else sys.stdout
    if not options.json:
        print(TEXT_HEADER, file=progress)
    comparisons = []
    pool = ThreadPoolExecutor(options.jobs)
    try:
        jobs = {pool.submit(measure, incident, benchmark): incident for incident in incidents}
        for job in as_completed(jobs):
            try:
                comparison = job.result()
            except ABORTS as error:
                print(f"{jobs[job].name}: not measured: {error}", file=sys.stderr)
                continue
            print(json_row(comparison) if options.json else text_row(comparison), file=progress)
            comparisons.append(comparison)
    finally:
        # After an unexpected error, the remaining incidents would delay its report by minutes.
        benchmark.aborted.set()
        pool.shutdown(cancel_futures=True)
    return sorted(comparisons, key=lambda comparison: incidents.index(comparison.incident))


def run(options: argparse.Namespace) -> int:
    check_options(options)
    incidents = chosen_incidents(options)
    comparisons = measure_all(incidents, options)
    if options.markdown:
        print(markdown_table(comparisons))
    if len(comparisons) < len(incidents):
        return 2
    return 1 if any(comparison.faults() for comparison in comparisons) else 0
