"""A stage for the web UI: it serves the page's own files, and plays an agent with any members and events."""

import json
import queue
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

FILES = Path(__file__).parents[2] / "src" / "page"
TYPES = {".js": "text/javascript", ".css": "text/css", ".html": "text/html", ".svg": "image/svg+xml"}


def member(number, name, status="up", **more):
    """Returns a member as the API describes it."""
    tags = {"name": name, "zone": f"eu-{'abc'[number % 3]}"}
    return {"id": f"{number * 0x1357:08x}{number:024x}", "name": name, "address": f"10.0.0.{number}:7946", "status": status,
            "tags": tags, "epoch": 1, "is_self": number == 1, "since_s": 500.0, "rtt_ms": 0.4} | more


class Stage(ThreadingHTTPServer):
    """An agent of paper. Its answers are public, and may change while the page looks."""

    daemon_threads = True

    def __init__(self, members, events=(), port=0):
        super().__init__(("127.0.0.1", port), Request)
        self.members, self.events, self.keys, self.checks = members, list(events), [], []
        self.seal = {"mode": "plain", "keys": [], "peer_keys": []}
        self.refusal = None
        self.isolated, self.reachability = False, []
        self.problems, self.evidence = [], {}
        self.streams = []
        self.asked = []
        Thread(target=self.serve_forever, daemon=True).start()

    @property
    def address(self):
        return f"http://127.0.0.1:{self.server_port}/"

    def tell(self, kind, text, **more):
        """Sends an event to all that follow."""
        event = {"time": int(time.time() * 1000), "kind": kind, "text": text} | more
        self.events.append(event)
        for stream in self.streams:
            stream.put(event)

    def answer(self, path):
        """Returns the answer of an agent with these members."""
        if path == "/v1/members":
            return self.members
        if path == "/v1/kv":
            return self.keys
        if path == "/v1/leases":
            return {"holders": {}, "voters": [], "seats": 0, "quorum": 0}
        if path == "/v1/seal":
            return self.seal
        if path == "/v1/reachability":
            return self.reachability
        if path == "/v1/info":
            states = [member["status"] for member in self.members]
            return {"cluster": "orders", "name": self.members[0]["name"], "address": self.members[0]["address"],
                    "members": {state: states.count(state) for state in states}, "settled": True, "isolated": self.isolated,
                    "problems": self.problems, "uptime_s": 4000.0, "seal": self.seal["mode"]}
        if path.endswith("/why"):
            member = next(member for member in self.members if member["id"] in path)
            return {"member": member, "text": f"{member['name']} answered none of 4 pings", "suspected_s": 3.0,
                    "declared_s": 1.5, "accusers": ["anna", "ben"]} | self.evidence
        return None


class Request(BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.path.partition("?")[0]
        self.server.asked.append(self.path)
        if path == "/" or path.startswith("/page/"):
            file = FILES / (path.removeprefix("/page/") if path != "/" else "index.html")
            self.send(200, file.read_bytes(), TYPES[file.suffix])
        elif self.server.refusal:
            status, reason = self.server.refusal
            self.send(status, json.dumps({"error": reason}).encode())
        elif path == "/v1/events":
            self.stream()
        elif self.path == "/v1/kv?stale=true&prefix=gossip/health/":
            self.send(200, json.dumps(self.server.checks).encode())
        elif path == "/metrics":
            self.send(200, b"gossip_traffic_datagrams_sent_total 3\n", "text/plain")
        elif (answer := self.server.answer(path)) is not None:
            self.send(200, json.dumps(answer).encode())
        else:
            self.send(404, b'{"error":"there is no such route"}')

    def send(self, status, body, kind="application/json"):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def stream(self):
        """Sends the past events and all that follow, until the reader is gone."""
        events = queue.Queue()
        for event in self.server.events:
            events.put(event)
        self.server.streams.append(events)
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        try:
            while True:
                try:
                    self.wfile.write(f"data: {json.dumps(events.get(timeout=0.2))}\n\n".encode())
                except queue.Empty:
                    self.wfile.write(b":\n\n")
        except OSError:
            self.server.streams.remove(events)

    def log_message(self, *_):
        pass
