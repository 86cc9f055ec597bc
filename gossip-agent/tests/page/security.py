"""The browser opens real agents with and without their tokens, and shows their encryption keys."""

# mypy: allow-untyped-calls

import json
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

from browser import Browser
from problems import link, spawn, web_ui

IS_LIVE = "document.getElementById('link')?.dataset.state === 'live'"
HAS_FORM = "document.getElementById('login')?.checkVisibility()"
SEAL_RISKS = "[...document.querySelectorAll('#seal-notes [data-state=suspect]')].map((note) => note.innerText)"
# Each of these characters has a meaning in a URL.
AWKWARD_TOKEN = "a+b&c#d e%41=f"


class Agents:
    """Starts the agents of one cluster on loopback."""

    def __init__(self, program: str, cleanup: ExitStack) -> None:
        self.program = program
        self._cleanup = cleanup
        self._folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))

    def start(self, name: str, *options: str) -> str:
        """Returns the address of the new agent's web UI."""
        identity = ["--cluster", self._folder.name, "--name", name]
        listeners = ["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--socket", str(self._folder / name)]
        return web_ui(spawn(self._cleanup, [self.program, "agent", *identity, *listeners, *options]))

    def cli(self, *arguments: str) -> str:
        return subprocess.check_output([self.program, *arguments], text=True)

    def secret_file(self, name: str, secret: str) -> str:
        file = self._folder / name
        file.touch(mode=0o600)
        file.write_text(secret)
        return str(file)


def follow_link(browser: Browser, program: str, address: str) -> None:
    browser.open(link(program, address))
    browser.wait(f"{IS_LIVE} && !{HAS_FORM}", 20, "the link opens the page without the form")
    shown = browser.run("location.href")
    if shown != f"{address}/":
        raise AssertionError(f"the address bar shows {shown}")


def check_token(browser: Browser, program: str, address: str) -> None:
    follow_link(browser, program, address)
    earlier_errors = browser.errors.copy()

    browser.run("sessionStorage.clear()")
    browser.open(address)
    browser.wait(f"{HAS_FORM} && !({IS_LIVE})", 20, "the page asks for a token")
    # Only the fragment changes, so the browser does not load the page again.
    follow_link(browser, program, address)
    # The browser reports each refusal, but only the page without a token may cause one.
    later_errors = browser.errors[len(earlier_errors) :]
    browser.errors = earlier_errors + [error for error in later_errors if "status of 401" not in error]


def check_peer_key(browser: Browser, agents: Agents) -> None:
    common = agents.cli("seal", "generate")
    extra = agents.cli("seal", "generate")
    anna = agents.start("anna", "--key-file", agents.secret_file("anna.keys", common))
    seed = json.loads(agents.cli("info", "--json", "--agent", anna))["address"]
    ben = agents.start("ben", "--key-file", agents.secret_file("ben.keys", common + extra), "--join", seed)
    extra_id = json.loads(agents.cli("seal", "list", "--json", "--agent", ben))["keys"][1]["id"]
    follow_link(browser, agents.program, anna)
    note = f"key {extra_id}, accepted only by ben"
    browser.wait(f"{SEAL_RISKS}.includes('{note}')", 30, "the page warns of a key that only a peer accepts")


def check_security(browser: Browser, program: str) -> None:
    with ExitStack() as cleanup:
        agents = Agents(program, cleanup)
        check_token(browser, program, agents.start("generated"))
        token_file = agents.secret_file("token", AWKWARD_TOKEN)
        check_token(browser, program, agents.start("configured", "--token-file", token_file))
        check_peer_key(browser, agents)
        # A page that outlives its agent logs errors.
        browser.open("about:blank")
    print("links open the page, and a peer's key appears")
