"""A client of the agent's HTTP API on its Unix socket."""

import json
import socket
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from threading import Thread
from typing import Any

from .system import Failure

Json = dict[str, Any]


class Refused(Failure):
    """The agent returned an error."""


class UnixConnection(HTTPConnection):
    def __init__(self, path: Path) -> None:
        super().__init__("localhost")
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(90)  # longer than the agent's own timeout
        self.sock.connect(str(self.path))


def request(path: Path, method: str, route: str, body: bytes | Json | None = None) -> HTTPResponse:
    """Sends a request and returns the response, whose body is still to be read."""
    headers = {"Connection": "close"}
    if isinstance(body, dict):
        body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
    with closing(UnixConnection(path)) as connection:
        connection.request(method, route, body, headers)
        response = HTTPResponse(connection.sock, method=method)
    response.begin()
    if response.status >= 400:
        raise Refused(f"{method} {route} on {path}: {response.status} {response.read().decode()}")
    return response


def server_sent_events(response: HTTPResponse) -> Iterator[Json]:
    return (json.loads(line.removeprefix(b"data:")) for line in response if line.startswith(b"data:"))


class Subscription:
    """Collects a stream of server-sent events in a thread, until the agent exits."""

    def __init__(self, response: HTTPResponse) -> None:
        self.items: list[Json] = []
        self.last_arrival = 0.0
        Thread(target=self._collect, args=[response], daemon=True).start()

    def _collect(self, response: HTTPResponse) -> None:
        with response, suppress(ConnectionError, HTTPException):
            for item in server_sent_events(response):
                self.last_arrival = time.monotonic()
                self.items.append(item)

    def of_kind(self, *kinds: str) -> list[Json]:
        return [item for item in self.items if item["kind"] in kinds]

    def payloads(self) -> list[str]:
        """Returns the texts of a topic's messages."""
        return [message["payload"]["text"] for message in self.of_kind("message")]

    def gaps(self) -> int:
        return len(self.of_kind("gap", "lagged"))
