"""Command-line options that several subcommands have."""

import argparse
import shutil
from collections.abc import Mapping
from pathlib import Path

from .system import REPOSITORY


class UsageError(Exception):
    """A subcommand cannot start."""


def require(*programs: str | Path) -> None:
    for program in programs:
        if not shutil.which(program):
            raise UsageError(f"{program} is missing or not executable")


def program_path(path: str) -> Path:
    """Makes a path absolute, so that `./gossip` is not looked up in PATH."""
    return Path(path).absolute()


def add_program(parser: argparse.ArgumentParser, flag: str, default: str, purpose: str) -> None:
    """Adds an option for a program. `default` is relative to the repository."""
    parser.add_argument(
        flag, type=program_path, default=REPOSITORY / default, metavar="FILE", help=f"{purpose} ({default})"
    )


def add_agent(parser: argparse.ArgumentParser) -> None:
    add_program(parser, "--agent", "target/release/gossip", "the agent to measure")


def add_selection(parser: argparse.ArgumentParser, noun: str, descriptions: Mapping[str, str | None]) -> None:
    """Adds the names of the scenarios or incidents to run, as `selected`, and lists them in the help."""

    # Before Python 3.12, `choices` rejects an empty list.
    def known(name: str) -> str:
        if name not in descriptions:
            raise argparse.ArgumentTypeError(f"no {noun} {name}; choose from {', '.join(descriptions)}")
        return name

    purpose = f"the {noun}s to run (all by default)"
    parser.add_argument("selected", nargs="*", type=known, metavar=noun.upper(), help=purpose)
    width = max(map(len, descriptions))
    lines = [f"  {name:{width}}  {description}" for name, description in descriptions.items()]
    parser.epilog = "\n".join([f"{noun}s:", *lines])
