"""A program that keeps many TCP connections open and sends nothing: `silent.py IP:PORT COUNT SOURCE_IP...`.

Once a second it replaces those that the server has closed, and prints how many have connected so far."""

import resource
import select
import socket
import sys
import time
from itertools import cycle


def main() -> None:
    address, count, *source_ips = sys.argv[1:]
    ip, port = address.split(":")
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    sources = cycle(source_ips)
    connections: dict[int, socket.socket] = {}
    poller = select.epoll()
    connected = 0
    while True:
        while len(connections) < int(count):
            connection = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
            connection.bind((next(sources), 0))
            connection.connect_ex((ip, int(port)))
            connections[connection.fileno()] = connection
            poller.register(connection, select.EPOLLOUT)
        time.sleep(1)
        for descriptor, events in poller.poll(0, len(connections)):
            if events == select.EPOLLOUT:
                connected += 1
                poller.modify(descriptor, select.EPOLLRDHUP)
            else:
                connections.pop(descriptor).close()
        print(connected, flush=True)


if __name__ == "__main__":
    main()
