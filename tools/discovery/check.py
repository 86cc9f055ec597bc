#!/usr/bin/env python3
"""Checks service discovery with real agents and their real clients, and fails if a figure misses its target.

It needs Linux, root, and the commands ip, nsenter, unshare, openssl, curl, haproxy, prometheus, avahi-daemon,
avahi-browse, dbus-daemon and openapi-spec-validator.
`.ci/run discovery` builds the agents and runs all rows. The logs of failed rows are kept."""

import os
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "streams"))

from scenarios.haproxy import haproxy
from scenarios.idle import idle
from scenarios.mdns import mdns
from scenarios.openapi import openapi
from scenarios.prometheus import prometheus
from testbed.run import new_parser, run_rows

# Fastest rows first.
ROWS = openapi, mdns, prometheus, haproxy, idle


def main() -> None:
    parser = new_parser(__doc__, ROWS, release="5bf2f5d")
    # No row uses the `reliable` binary.
    parser.set_defaults(over="udp", reliable=Path(os.devnull))
    run_rows(parser, ROWS)


if __name__ == "__main__":
    main()
