#!/usr/bin/env python3
"""Puts examples on TAP devices, each beside its own 15 encrypted agents, and cuts the power of three agents.

One seed is switched off throughout. Every two seconds, an agent writes a key and publishes a message. An example fails
if an agent marks it as dead, if it does not report exactly the three as dead, or if an agent misses one of its echoes.
Finally, all agents overload it with messages, and it must recover.

It needs Linux, root, and the commands ip, nft, unshare and nsenter. `.ci/run stacks` builds and runs all examples."""

import argparse
import asyncio
import os
import shlex
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "incidents"))

from namespaces import Failure, isolate
from trial import Trial


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("commands", nargs="+", metavar="COMMAND", help="an example's command, to which its arguments are appended")
    add("--agent", type=Path, required=True, metavar="FILE", help="the gossip agent")
    add("--seconds", type=float, default=300, help="the time after the power loss (300)")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("network namespaces require root")
    return options


async def passes(number: int, command: str, options: argparse.Namespace) -> bool:
    trial = Trial(f"lan{number}", options.agent.absolute())
    try:
        summary = await trial.run(shlex.split(command), options.seconds)
    except Failure as failure:
        print(f"FAILED: {command}: {failure}", *trial.device.last_lines, sep="\n  ")
        return False
    print(f"passed: {command}: {summary}")
    return True


async def all_pass(options: argparse.Namespace) -> bool:
    trials = [passes(number, command, options) for number, command in enumerate(options.commands)]
    return all(await asyncio.gather(*trials))


def main() -> None:
    options = parse_options()
    isolate()
    sys.exit(0 if asyncio.run(all_pass(options)) else 1)


if __name__ == "__main__":
    main()
