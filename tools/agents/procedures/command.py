"""Takes five busy agents through the manual's procedures, and fails if their clients would notice.

It also checks when agents become ready. It needs the commands openssl, dig and nft.
The logs of failed scenarios are kept."""

import argparse
import time
from collections.abc import Callable, Sequence
from functools import partial

from ..testbed.cluster import Setup
from ..testbed.report import Report
from ..testbed.scenarios import add_scenario_arguments, run_scenarios
from . import readiness
from .controls import controls
from .deployment import Deployment, deploy
from .evidence import timestamp
from .invariants import Invariants
from .outsiders import compromise, try_access, try_stranger, verify_exclusion
from .procedures import (
    delete_stolen_key,
    encrypt,
    permit_plaintext,
    reload,
    replace_ca,
    replace_machines,
    restart,
    revoke_stolen_key,
    rotate_certificates,
    rotate_key,
    upgrade,
)
from .scaling import scaling


def udp(setup: Setup, report: Report) -> None:
    """Every invariant holds through an upgrade, a key rotation, a restart, a reload and new machines."""
    with deploy(setup, setup.released_agent, "udp") as deployment:
        rehearse(deployment, [upgrade, rotate_key, restart, reload, replace_machines], report)


def tls(setup: Setup, report: Report) -> None:
    """The same holds over TLS, where the certificates and the CA are also replaced."""
    # The restart follows the rotations, because only new streams use the new certificates.
    procedures = [upgrade, rotate_key, rotate_certificates, replace_ca, restart, reload, replace_machines]
    with deploy(setup, setup.released_agent, "tls") as deployment:
        rehearse(deployment, procedures, report)


def plaintext(setup: Setup, report: Report) -> None:
    """A plaintext cluster upgrades and becomes encrypted, and then keeps out a stranger."""
    with deploy(setup, setup.released_agent, "udp", with_keyring=False) as deployment:
        before = try_stranger(deployment)
        report.check(all(before), f"The control: a stranger joins the plaintext cluster. {before}")
        rehearse(deployment, [permit_plaintext, upgrade, encrypt], report)
        after = try_stranger(deployment)
        report.check(not any(after), f"A stranger cannot join the encrypted cluster. {after}")


def stolen_key(setup: Setup, report: Report) -> None:
    """A new key excludes a running machine, also after restarts with and without the old key in the key files."""
    procedures = [
        revoke_stolen_key,
        verify_exclusion,
        restart,
        verify_exclusion,
        delete_stolen_key,
        restart,
        verify_exclusion,
    ]
    with deploy(setup, setup.agent, "udp") as deployment:
        # It is neither a voter, a seed nor a contender.
        thief = deployment.machines[3]
        compromise(deployment, thief)
        before = try_access(deployment, thief)
        report.check(all(before), f"The control: {thief} has access with the stolen key. {before}")
        rehearse(deployment, procedures, report)


def rehearse(deployment: Deployment, procedures: Sequence[Callable[[Deployment], None]], report: Report) -> None:
    invariants = Invariants(deployment)
    with invariants.observing():
        for procedure in procedures:
            report.note(f"{procedure.__name__} begins at {timestamp(time.monotonic())}")
            procedure(deployment)
        deployment.wait_until_whole()
    for invariant in invariants.all():
        evidence = invariant()
        report.check(evidence.holds(), f"{invariant.__doc__} {evidence}")


SCENARIOS = controls, udp, tls, plaintext, stolen_key, scaling, *readiness.SCENARIOS


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_scenario_arguments(parser, SCENARIOS)


def run(options: argparse.Namespace) -> int:
    return run_scenarios(SCENARIOS, options.selected, partial(Setup, options.agent, options.released_agent))
