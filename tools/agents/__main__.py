"""Tests and measures real agents in network namespaces. It needs Linux, root, iproute2 and util-linux.

Run it from the root of the repository. Each command has a `.ci/run` step of the same name, which builds and installs
what it needs. However a command ends, it leaves no process or namespace behind."""

import argparse
import os
import sys

from .discovery import command as discovery
from .incidents import command as incidents
from .procedures import command as procedures
from .stacks import command as stacks
from .streams import command as streams
from .testbed import namespaces
from .testbed.options import UsageError, require

# Each module has its help text as its docstring, `add_arguments`, and `run`, which returns the exit status.
COMMANDS = {
    "streams": streams,
    "discovery": discovery,
    "procedures": procedures,
    "incidents": incidents,
    "stacks": stacks,
}


def main() -> None:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("python3 -m tools.agents", description=__doc__, formatter_class=formatter)
    subparsers = parser.add_subparsers(dest="command", metavar="COMMAND", required=True)
    for name, command in COMMANDS.items():
        text = command.__doc__ or ""
        summary = text.partition("\n")[0]
        command.add_arguments(subparsers.add_parser(name, help=summary, description=text, formatter_class=formatter))
    options = parser.parse_args()
    try:
        if os.geteuid() != 0:
            raise UsageError("network namespaces require root")
        require(*namespaces.PROGRAMS)
        namespaces.isolate()
        sys.exit(COMMANDS[options.command].run(options))
    except UsageError as error:
        subparsers.choices[options.command].error(str(error))


if __name__ == "__main__":
    main()
