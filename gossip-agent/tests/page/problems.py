"""Real agents lose their lease quorum and regain it, while the browser shows one of them."""

# mypy: allow-untyped-calls

import json
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

from browser import Browser

QUORUM = "document.querySelector('#problems [data-code=no-quorum]')?.innerText"
HEALTH = "document.getElementById('health')?.innerText"
VOTERS = "document.getElementById('voters')?.innerText"
HOLDERS = "document.getElementById('holders')?.innerText"


def spawn(cleanup: ExitStack, command: list[str]) -> subprocess.Popen[str]:
    """Starts a process that is terminated when the check ends."""
    process = cleanup.enter_context(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
    cleanup.callback(process.terminate)
    return process


def web_ui(agent: subprocess.Popen[str]) -> str:
    """Returns the address that an agent logs."""
    for line in agent.stderr or []:
        _, found, address = line.partition("the HTTP interface is ")
        if found:
            return address.strip()
    raise AssertionError("the agent has ended without an address")


def link(program: str, address: str) -> str:
    """Returns the link with the token of the agent at an address."""
    return subprocess.check_output([program, "ui", "--agent", address], text=True).strip()


def check_problems(browser: Browser, program: str, pictures: str | None) -> None:
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))

        def voter(name: str, seat: str, *options: str) -> subprocess.Popen[str]:
            common = ["--cluster", folder.name, "--bind", "127.0.0.1:0", "--socket", str(folder / name)]
            return spawn(cleanup, [program, "agent", *common, "--name", name, "--seat", seat, *options])

        address = web_ui(voter("anna", "0/3", "--http", "127.0.0.1:0"))
        browser.open(link(program, address))
        advice = "needs 2 of 3 voters.*Next step: see the voters with gossip lease"
        browser.wait(f"/{advice}/s.test({QUORUM})", 30, "the page explains the quorum")
        browser.wait(f"{HEALTH} === '1 problem' && document.title.startsWith('(!)')", 5, "the summary warns")
        browser.wait(f"/0.3\\sanna\\sup.*needs 2 of 3/s.test({VOTERS})", 10, "the page lists the voter")
        if pictures:
            browser.picture(f"{pictures}/problem.png")

        seed = json.loads(subprocess.check_output([program, "info", "--json", "--agent", address]))["address"]
        voter("ben", "1/3", "--join", seed)
        spawn(cleanup, [program, "lease", "<b>job", "--agent", address, "--", "sleep", "600"])
        browser.wait(f"{HEALTH} === 'good' && document.getElementById('problems').hidden", 30, "the problem clears")
        browser.wait(f"/<b>job\\sanna\\s\\d+/.test({HOLDERS})", 30, "the page shows the holder")
        browser.wait(f"/1.3\\sben\\sup.*and is available/s.test({VOTERS})", 10, "the page shows the quorum")
        if pictures:
            browser.picture(f"{pictures}/leases.png")
        # A page that outlives its agent logs errors.
        browser.open("about:blank")
    print("a lost quorum appears and clears")
