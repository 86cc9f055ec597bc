"""HAProxy in front of an agent, like the sidecar of a service mesh."""

import re
import socket
from pathlib import Path

from .agent import PORT, Agent
from .system import wait_until

CONFIGURATION = """
global
    nbthread 1
    maxconn 500
    stats socket {socket} level admin
listen gossip
    mode tcp
    bind {public}
    timeout connect 5s
    timeout client 1h
    timeout server 1h
    server agent {private}
"""


class Sidecar:
    """Takes over an agent's address. The agent moves to loopback, and sees every peer as 127.0.0.1."""

    def __init__(self, agent: Agent) -> None:
        self.socket = agent.folder / "haproxy.socket"
        self.cuts = 0
        agent.bind = f"127.0.0.1:{PORT}"
        file = agent.folder / "haproxy.cfg"
        file.write_text(CONFIGURATION.format(socket=self.socket, public=agent.address, private=agent.bind))
        agent.host.spawn("haproxy", "-db", "-f", file, log=agent.folder / "haproxy.log")
        wait_until("HAProxy", self.socket.exists)

    def cut_connections(self, max_age: int) -> None:
        """Closes the connections of this age in seconds, which must be less than a minute.

        HAProxy has no setting for the lifetime of a busy connection, so this uses its runtime API."""
        listing = runtime_command(self.socket, "show sess")
        sessions = re.findall(r"^(0x\w+): proto=tcp.* age=(\d+m)?(\d+)s", listing, re.MULTILINE)
        for session, minutes, seconds in sessions:
            if minutes or int(seconds) >= max_age:
                error = runtime_command(self.socket, f"shutdown session {session}").strip()
                self.cuts += not error


def runtime_command(path: Path, command: str) -> str:
    """Sends a command to HAProxy's runtime API and returns the reply."""
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile() as reply:
        connection.connect(str(path))
        connection.sendall(f"{command}\n".encode())
        return reply.read()
