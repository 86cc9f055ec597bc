"""Measures gossip over TLS and TCP, and fails if a figure misses its target.

It needs the commands ss, tc, nft, openssl, haproxy and tcpdump. The logs of failed rows are kept."""

import argparse
from pathlib import Path

from ..testbed.cluster import TRANSPORTS
from ..testbed.options import add_program
from ..testbed.rows import Row, add_row_arguments, run_rows
from .certificates import certificates
from .failures import crash, loss, partition
from .formation import formation
from .link import LinkSetup, link
from .migration import migration
from .overload import silent, stall
from .proxy import proxy

# Fastest rows first.
ROWS: list[Row[LinkSetup]] = [formation, certificates, link, stall, silent, crash, proxy, migration, partition, loss]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_row_arguments(parser, ROWS, release="5bf2f5d")
    parser.add_argument("--over", choices=TRANSPORTS, default="tls", help="for rows without a transport of their own")
    add_program(parser, "--reliable", "tools/peers/target/release/reliable", "the program `reliable`, for `link`")


def run(options: argparse.Namespace) -> int:
    def new_setup(folder: Path) -> LinkSetup:
        return LinkSetup(options.agent, options.released_agent, folder, options.over, reliable=options.reliable)

    return run_rows(ROWS, options.selected, new_setup)
