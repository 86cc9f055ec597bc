"""A host with an agent, its files and a checked service."""

import json
import shutil
import time
from http.client import HTTPException
from pathlib import Path

from ..testbed import service
from ..testbed.agent import Agent, write_secret
from ..testbed.api import Json, Refused
from ..testbed.certificates import CLUSTER_NAME, Authority, Credentials
from ..testbed.network import Host
from ..testbed.system import Failure

SERVICE_PORT = 8080
# The errors of a request to an agent that is starting, stopping or down.
UNAVAILABLE = (Refused, HTTPException, ConnectionError, FileNotFoundError)


class Machine(Agent):
    def __init__(self, host: Host, folder: Path, program: Path, seat: str | None) -> None:
        super().__init__(host, folder, program, [])
        self.seat = seat
        self.key_file = self.folder / "keys"
        self.tls = Credentials(self.folder / "ca.pem", self.folder / "cert.pem", self.folder / "key.pem", CLUSTER_NAME)
        self.service = host.spawn(*service.command(SERVICE_PORT, self.name), log=self.folder / "service.log")
        self._config = self.folder / "agent.toml"
        self._stops: list[tuple[float, float]] = []
        self.flags = [f"--config={self._config}", f"--dns={host.ip}:53"]
        if seat:
            self.flags.append(f"--seat={seat}")

    def write_config(self, settings: Json) -> None:
        self._config.write_text("".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items()))

    def write_keyring(self, *keys: str) -> None:
        write_secret(self.key_file, "\n".join(keys))

    def use_key_file(self) -> None:
        self.flags.append(f"--key-file={self.key_file}")

    def seal(self) -> Json:
        return dict(json.loads(self.cli("seal", "list", "--json")))

    def key_ids(self) -> list[str]:
        """Returns the ids of this agent's encryption keys, the primary key first."""
        return [key["id"] for key in self.seal()["keys"]]

    def trust(self, *authorities: Authority) -> None:
        self.tls.ca.write_text("".join(authority.certificate.read_text() for authority in authorities))

    def install_certificate(self, authority: Authority) -> None:
        issued = authority.issue()
        shutil.copy(issued.certificate, self.tls.certificate)
        shutil.copy(issued.key, self.tls.key)

    def is_ready(self) -> bool:
        try:
            self.call("GET", "/v1/ready")
        except UNAVAILABLE:
            return False
        return True

    def reported(self, change: str) -> list[str]:
        """Returns the members with this change in the log. The event stream overflows while a new agent syncs keys."""
        entries = [entry["fields"] for entry in self.log_entries()]
        return [entry["name"] for entry in entries if entry["message"] == "membership" and entry["change"] == change]

    def leave(self) -> None:
        start = time.monotonic()
        super().leave()
        self._stops.append((start, time.monotonic()))
        if self.process.returncode:
            raise Failure(f"{self} left with status {self.process.returncode}")

    def was_stopping(self, moment: float) -> bool:
        return any(start <= moment <= end for start, end in self._stops)
