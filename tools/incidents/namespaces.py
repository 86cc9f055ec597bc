"""Runs commands in Linux namespaces that disappear with this program."""

import asyncio
import os
import subprocess
import sys
from asyncio.subprocess import DEVNULL, PIPE, STDOUT, Process
from dataclasses import dataclass

UNSHARED = "INCIDENTS_UNSHARED"


class Failure(Exception):
    """An incident cannot be measured."""


def isolate() -> None:
    """Restarts this program with its own network, process tree and /run, and returns in the restarted program.

    However the program ends, the kernel then kills every agent and removes every namespace."""
    if os.getpid() != 1 or UNSHARED not in os.environ:
        os.environ[UNSHARED] = "1"
        unshare = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
        os.execvp("unshare", [*unshare, sys.executable, "-u", *sys.argv])
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700", "none", "/run"], check=True)


async def spawn(*command: str, stdin: int = DEVNULL) -> Process:
    """Starts a process with all its output on one pipe."""
    # The caller's own settings must not configure the agents.
    environment = {"PATH": os.environ["PATH"]}
    return await asyncio.create_subprocess_exec(*command, stdin=stdin, stdout=PIPE, stderr=STDOUT, env=environment)


async def run(*command: str, stdin: str = "") -> str:
    """Runs a command to completion and returns its output."""
    process = await spawn(*command, stdin=PIPE)
    output, _ = await process.communicate(stdin.encode() or None)
    if process.returncode:
        raise Failure(f"`{' '.join(command)}` failed: {output.decode().strip()}")
    return output.decode()


@dataclass(frozen=True)
class Host:
    """A network namespace with one IP address."""

    namespace: str
    ip: str

    async def create(self) -> None:
        await run("ip", "netns", "add", self.namespace)

    async def spawn(self, *command: str) -> Process:
        return await spawn(*self._enter(), *command)

    async def run(self, *command: str, stdin: str = "") -> str:
        return await run(*self._enter(), *command, stdin=stdin)

    async def configure(self, *ip_commands: str) -> None:
        await self.run("ip", "-batch", "-", stdin="\n".join(ip_commands))

    def _enter(self) -> list[str]:
        return ["nsenter", f"--net=/run/netns/{self.namespace}"]
