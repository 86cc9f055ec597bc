#!/usr/bin/env python3
"""Measures gossip over streams with real agents in network namespaces, and fails if a figure misses its target.

It needs Linux, root, and the commands ip, ss, tc, nft, nsenter, openssl, haproxy and tcpdump. `.ci/run streams` builds
the agents and runs all rows. The logs of failed rows are kept."""

from rows.certificates import certificates
from rows.failures import crash, loss, partition
from rows.formation import formation
from rows.link import link
from rows.migration import migration
from rows.overload import silent, stall
from rows.proxy import proxy
from testbed.cluster import TRANSPORTS
from testbed.run import add_program, new_parser, run_rows

# Fastest rows first.
ROWS = formation, certificates, link, stall, silent, crash, proxy, migration, partition, loss


def main() -> None:
    parser = new_parser(__doc__, ROWS, release="5bf2f5d")
    parser.add_argument("--over", choices=TRANSPORTS, default="tls", help="for rows without a transport of their own")
    add_program(parser, "--reliable", "release/reliable", "the binary built from ./reliable, for `link`")
    run_rows(parser, ROWS)


if __name__ == "__main__":
    main()
