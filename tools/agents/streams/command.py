"""Measures gossip over TLS and TCP, and fails if a figure misses its target.

It needs the commands ss, tc, nft, openssl, haproxy and tcpdump. The logs of failed scenarios are kept."""

import argparse
from pathlib import Path

from ..testbed.cluster import TRANSPORTS
from ..testbed.options import add_program
from ..testbed.scenarios import Scenario, add_scenario_arguments, run_scenarios
from .certificates import certificates
from .failures import crash, loss, partition
from .formation import formation
from .link import LinkSetup, link
from .migration import migration
from .overload import silent, stall
from .proxy import proxy

# Fastest scenarios first.
SCENARIOS: list[Scenario[LinkSetup]] = [
    formation,
    certificates,
    link,
    stall,
    silent,
    crash,
    proxy,
    migration,
    partition,
    loss,
]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_scenario_arguments(parser, SCENARIOS)
    parser.add_argument("--over", choices=TRANSPORTS, default="tls", help="for scenarios without their own transport")
    add_program(parser, "--reliable", "tools/peers/target/release/reliable", "the program `reliable`, for `link`")


def run(options: argparse.Namespace) -> int:
    def new_setup(folder: Path) -> LinkSetup:
        return LinkSetup(options.agent, options.released_agent, folder, options.over, reliable=options.reliable)

    return run_scenarios(SCENARIOS, options.selected, new_setup)
