"""Checks service discovery with real clients, and fails if a figure misses its target.

It needs the commands openssl, curl, haproxy, prometheus, avahi-daemon, avahi-browse, dbus-daemon and
openapi-spec-validator. The logs of failed rows are kept."""

import argparse
from functools import partial

from ..testbed.cluster import Setup
from ..testbed.rows import add_row_arguments, run_rows
from .haproxy import haproxy
from .idle import idle
from .mdns import mdns
from .openapi import openapi
from .prometheus import prometheus

# Fastest rows first.
ROWS = openapi, mdns, prometheus, haproxy, idle


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_row_arguments(parser, ROWS, release="5bf2f5d")


def run(options: argparse.Namespace) -> int:
    return run_rows(ROWS, options.selected, partial(Setup, options.agent, options.released_agent))
