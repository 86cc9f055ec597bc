"""An HTTP service that responds to each request with its name: `service.py PORT NAME`."""

import socket
import sys
from contextlib import suppress


def command(port: int, name: str) -> list[str]:
    """Returns the command that runs this program."""
    return [sys.executable, __file__, str(port), name]


def main() -> None:
    port, name = sys.argv[1:]
    response = f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(name) + 1}\r\n\r\n{name}\n".encode()
    with socket.create_server(("", int(port))) as server:
        while True:
            with server.accept()[0] as connection, suppress(ConnectionError):
                # A health check sends nothing.
                if connection.recv(4096):
                    connection.sendall(response)


if __name__ == "__main__":
    main()
