"""Checks service discovery with real clients, and fails if a figure misses its target.

It needs the commands openssl, curl, haproxy, prometheus, avahi-daemon, avahi-browse, dbus-daemon and
openapi-spec-validator. The logs of failed scenarios are kept."""

import argparse
from functools import partial

from ..testbed.cluster import Setup
from ..testbed.scenarios import add_scenario_arguments, run_scenarios
from .haproxy import haproxy
from .idle import idle
from .mdns import mdns
from .merge import merge
from .openapi import openapi
from .prometheus import prometheus

# Fastest scenarios first.
SCENARIOS = openapi, mdns, prometheus, merge, haproxy, idle


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_scenario_arguments(parser, SCENARIOS)


def run(options: argparse.Namespace) -> int:
    return run_scenarios(SCENARIOS, options.selected, partial(Setup, options.agent, options.released_agent))
