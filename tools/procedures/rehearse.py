#!/usr/bin/env python3
"""Takes five busy agents through the manual's procedures, and fails if their clients would notice.

It needs Linux, root, and the commands ip, nsenter, openssl and dig. `.ci/run procedures` builds the agents and runs all
rows. The logs of failed rows are kept."""

import os
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "streams"))

from controls import controls
from deployment import Deployment, deploy
from evidence import timestamp
from invariants import Invariants
from procedures import reload, replace_ca, replace_machines, restart, rotate_certificates, rotate_key, upgrade
from report import Report
from scaling import scaling
from testbed.cluster import Setup
from testbed.run import new_parser, run_rows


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


ROWS = controls, udp, tls, scaling


def main() -> None:
    parser = new_parser(__doc__, ROWS, release="f33dc80d")
    # Each row chooses its transport, and none uses the `reliable` binary.
    parser.set_defaults(over="udp", reliable=Path(os.devnull))
    run_rows(parser, ROWS)


if __name__ == "__main__":
    main()
