#!/usr/bin/env python3
"""Checks the web UI in Chromium: five members, a failure, its reason and the return; then scenes on a stage,
and a problem, tokens and encryption keys of real agents.

    tests/page/check.py GOSSIP [PICTURES]

GOSSIP is the binary. Pictures of the failure go to the directory PICTURES.
"""

import re
import subprocess
import sys

from browser import Browser
from problems import check_problems
from scenes import check_scenes
from security import check_security

TILES = "document.querySelectorAll('#zones button[data-state=%s]').length"
EVENT = "[...document.querySelectorAll('#events li')].some((line) => line.dataset.kind === '%s')"
REASON = ("document.querySelector('#verdicts article[data-state=dead] .why')"
          "?.textContent.match(/It did not respond to probes from .*/)?.[0]")
NEWS = ("document.getElementById('agreement')"
        ".textContent.match(/An update about .* reached all 4 other members within .*/)?.[0]")
OVERFLOW = "document.documentElement.scrollWidth - document.documentElement.clientWidth"
WIDTHS = (390, 900, 1440)


def start(program):
    """Starts the demonstration, and returns it with the page's address."""
    demo = subprocess.Popen([program, "demo", "--http", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True)
    for line in demo.stdout:
        if address := re.search(r"http://\S+/", line):
            return demo, address[0]
    sys.exit("gossip demo has ended without an address")


def check(browser, address, pictures):
    browser.look(1440, 900, "light")
    browser.open(address)
    browser.wait(f"{TILES % 'up'} === 5", 20, "five members are up")
    print("five members are up")
    browser.wait(f"{TILES % 'dead'} === 1", 40, "a member is dead")
    print("one is dead:", browser.run("document.getElementById('summary').textContent"))
    print("its reason:", browser.wait(REASON, 10, "the page shows why"))
    for width in WIDTHS:
        for scheme in ("light", "dark"):
            browser.look(width, 900, scheme)
            if browser.run(OVERFLOW) > 0:
                sys.exit(f"the page is wider than {width} pixels")
            if pictures:
                browser.picture(f"{pictures}/{width}-{scheme}.png")
    browser.wait(f"{TILES % 'up'} === 5", 40, "the member returns")
    browser.wait(f"{EVENT % 'member-failed'} && {EVENT % 'member-up'}", 5, "the events tell both")
    print("it has returned:", browser.run("document.getElementById('summary').textContent"))
    print(browser.wait(NEWS, 40, "the page tells how fast the news spread"))
    browser.open(address)
    browser.wait(f"{EVENT % 'member-failed'} && {EVENT % 'member-up'}", 20, "a page that is opened now tells both, too")


def fail_on_errors(browser):
    if browser.errors:
        sys.exit("errors in the console:\n" + "\n".join(browser.errors))


def main():
    program, *pictures = sys.argv[1:]
    demo, address = start(program)
    try:
        with Browser() as browser:
            folder = pictures[0] if pictures else None
            check(browser, address, folder)
            check_scenes(browser, folder)
            check_problems(browser, program, folder)
            check_security(browser, program)
            fail_on_errors(browser)
    finally:
        demo.terminate()
        demo.wait()


if __name__ == "__main__":
    main()
