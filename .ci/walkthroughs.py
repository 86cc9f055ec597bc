#!/usr/bin/env python3
"""Follows the tutorial and the agent tour as a reader would, and compares the table of commands with the CLI.

Each page is followed outside the checkout, in two shells on pseudo-terminals. All steps come from its text:

- "first terminal" or "second terminal" selects the terminal for the blocks that follow.
- "Press KEY in the first terminal" (or the second, or "both terminals") ends the program there.
- A `rust` block edits src/main.rs as the paragraph before it says: "Replace", "Append" or "Insert this above".
- The commands in an `sh` block must succeed.
- In a `console` block, `$` marks a command, `>` marks a program's input, and the other lines are the expected output.

The comparison ignores layout, durations, the shell's job notices and an agent's notices of a loaded machine. In a page,
`...` matches any text. A command that only waits for a change to spread is repeated until its output matches."""

import argparse
import fcntl
import os
import pty
import random
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import termios
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGES = {"tutorial": "docs/tutorial.md", "tour": "docs/agent/tour.md"}
COMMAND_TABLE = "docs/agent/cli.md"

# Only a failing check waits for these limits, so they are generous.
OUTPUT_SECONDS = 60
BUILD_SECONDS = 1200
RETRY_SECONDS = 0.25

STEP = re.compile(
    r"^```(?P<language>\w+)\n(?P<block>.*?)^```"
    r"|Press\s(?P<key>\S+)\sin\s(?:the\s)?(?P<where>first|second|both)\sterminal"
    r"|(?P<terminal>first|second)\sterminal",
    re.DOTALL | re.MULTILINE,
)
KEYS = {"Ctrl-C": "\x03", "Ctrl-D": "\x04", "`q`": "q"}
# Programs that run until the reader presses a key.
KEEPS_RUNNING = re.compile(r"\$ (cargo run|gossip subscribe|gossip top)\b")
# Commands that may run before a change has spread, and are safe to repeat.
REPEATABLE = re.compile(r"\$ gossip (wait|members|kv get|query|lease|why)\b|> (members|show)\b")
# The tutorial's service has no prompt. Its response to an empty line marks the end of the previous reply.
END_OF_REPLY = "error: unknown command\r\n"

PROMPT = re.compile(r"<status (\d+)>")
WHOLE_LINE = re.compile(r"\S.*\n")
JOB_NOTICE = re.compile(r"^\[\d+\].*", re.MULTILINE)
# On a loaded machine, an agent may add these for a minute or more.
LOAD_NOTICE = re.compile(r"^note: .*saturated link$|^problem +(congested|degraded): .*\nnext step .*", re.MULTILINE)
DURATION = re.compile(r"\b\d+(\.\d+)? ?(µs|ms|s|m)\b")
ESCAPE = re.compile(r"\x1b[\[(]([\d;?]*)([A-Za-z])")
ALTERNATE_SCREEN = "\x1b[?1049h"
ROWS = 24
COLUMNS = 100


class Failure(Exception):
    """The page does not work as written."""


def render(output: str) -> str:
    """Returns the text that a terminal shows for this output."""
    if ALTERNATE_SCREEN not in output:
        return ESCAPE.sub("", output).replace("\r", "")
    # A full-screen program moves the cursor and overwrites cells.
    screen = [[" "] * COLUMNS for _ in range(ROWS)]
    row = 0
    column = 0
    for token in re.finditer(f"{ESCAPE.pattern}|.", output):
        if token[2] == "H":
            row, column = (int(number) - 1 for number in token[1].split(";"))
        elif token[2] is None and column < COLUMNS:
            screen[row][column] = token[0]
            column += 1
    return "\n".join("".join(cells).rstrip() for cells in screen)


def normalize(text: str) -> str:
    """Removes what varies between runs, and the padding and borders that depend on it."""
    for varying in JOB_NOTICE, LOAD_NOTICE, DURATION:
        text = varying.sub("", text)
    lines = text.replace("│", " ").splitlines()
    return "\n".join(" ".join(line.split()) for line in lines if line.strip())


def matches(expected: str, actual: str) -> bool:
    pattern = ".*".join(re.escape(part) for part in normalize(expected).split("..."))
    return re.fullmatch(pattern, normalize(actual), re.DOTALL) is not None


def compare(expected: str, actual: str) -> None:
    """Logs the actual output, and fails unless it matches the page."""
    if actual.strip():
        print(actual.strip("\n"), flush=True)
    if not matches(expected, actual):
        raise Failure(f"the output differs from the page, which says:\n{expected}")


class Terminal:
    """An interactive shell on a pseudo-terminal."""

    def __init__(self, directory: Path, environment: dict[str, str]) -> None:
        self.unread = b""
        self.pid, self.descriptor = pty.fork()
        if self.pid == 0:
            # A background job inherits an ignored SIGINT, and Ctrl-C would then end no program.
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.chdir(directory)
            prompts = {"PS1": "<status $?>", "PS2": "", "HISTFILE": "", "TERM": "xterm"}
            os.execvpe("bash", ["bash", "--norc", "--noediting", "-i"], environment | prompts)
        fcntl.ioctl(self.descriptor, termios.TIOCSWINSZ, struct.pack("4H", ROWS, COLUMNS, 0, 0))
        self.take_until_prompt(OUTPUT_SECONDS)
        # Without job control, every process stays in the shell's process group, where `close` finds it.
        self.type("set +m; stty -echo\n")
        self.take_until_prompt(OUTPUT_SECONDS)

    def close(self) -> None:
        os.killpg(self.pid, signal.SIGKILL)
        os.close(self.descriptor)
        os.waitpid(self.pid, 0)

    def type(self, text: str) -> None:
        os.write(self.descriptor, text.encode())

    def output(self) -> str:
        """Returns the output since the last `take`."""
        return self.unread.decode(errors="replace")

    def take(self) -> str:
        output = self.output()
        self.unread = b""
        return output

    def wait_for(self, condition: Callable[[str], object], seconds: float) -> bool:
        """Reads until the output meets a condition. Returns whether it did in time."""
        deadline = time.monotonic() + seconds
        while not condition(self.output()):
            remaining = deadline - time.monotonic()
            if remaining <= 0 or not select.select([self.descriptor], [], [], remaining)[0]:
                return False
            self.unread += os.read(self.descriptor, 65536)
        return True

    def take_until_prompt(self, seconds: float) -> tuple[str, int]:
        """Waits for the running command to exit, and returns its output and exit status."""
        if not self.wait_for(PROMPT.search, seconds):
            raise Failure(f"the command is still running, after this output:\n{render(self.take())}")
        output, status, *_ = PROMPT.split(self.take())
        return render(output), int(status)


class Reader:
    """Carries out the steps of one page."""

    def __init__(self, directory: Path, environment: dict[str, str]) -> None:
        self.source = directory / "depot/src/main.rs"
        self.terminals = {name: Terminal(directory, environment) for name in ("first", "second")}
        self.terminal = self.terminals["first"]
        # The terminal, line and expected output of the latest command.
        self.previous: tuple[Terminal, str, str] | None = None

    def close(self) -> None:
        for terminal in self.terminals.values():
            terminal.close()

    def follow(self, step: re.Match[str]) -> None:
        if step["terminal"]:
            self.terminal = self.terminals[step["terminal"]]
        elif step["key"]:
            self.press(step["key"], step["where"])
        elif step["language"] == "rust":
            paragraph = step.string[: step.start()].split("\n\n")[-2]
            self.edit(paragraph, step["block"])
        elif step["language"] == "sh":
            self.run_script(step["block"])
        elif step["language"] == "console":
            self.run_session(step["block"])
        else:
            raise Failure(f"cannot follow a `{step['language']}` block")

    def press(self, key: str, where: str) -> None:
        for name in self.terminals if where == "both" else [where]:
            self.terminal = self.terminals[name]
            self.terminal.type(KEYS[key])
            output, status = self.terminal.take_until_prompt(OUTPUT_SECONDS)
            if status != 0 and key != "Ctrl-C":
                raise Failure(f"exit status {status}:\n{output}")

    def edit(self, instruction: str, code: str) -> None:
        source = self.source.read_text()
        if instruction.startswith("Replace the contents of `src/main.rs`"):
            source = code
        elif instruction == "Append this to `src/main.rs`:":
            source += "\n" + code
        elif marker := re.fullmatch(r"Insert this above `(.+)`:", instruction):
            lines = [line for line in source.splitlines() if line.strip() == marker[1]]
            if len(lines) != 1:
                raise Failure(f"src/main.rs has {len(lines)} lines `{marker[1]}`")
            source = source.replace(lines[0], code + lines[0])
        else:
            raise Failure(f"the page does not say where this code goes: {instruction}")
        self.source.write_text(source)

    def run_script(self, block: str) -> None:
        # Indented lines and `done` continue a command.
        for command in re.split(r"\n(?! |done)", block.strip()):
            self.run_to_end(self.terminal, f"$ {command}", expected="...")

    def run_session(self, block: str) -> None:
        delivery, *exchanges = re.split(r"^(?=[$>] )", block, flags=re.MULTILINE)
        if delivery:
            self.await_delivery(delivery)
        for exchange in exchanges:
            line, _, expected = exchange.partition("\n")
            if KEEPS_RUNNING.match(line):
                self.start(line, expected)
            else:
                self.run_to_end(self.terminal, line, expected)
                self.previous = (self.terminal, line, expected)

    def start(self, line: str, expected: str) -> None:
        """Starts a program that keeps running, and waits for its first output."""
        print(line, flush=True)
        self.terminal.type(line[2:] + "\n")
        if line.startswith("$ cargo"):
            # The build is silent, so the first complete line comes after it.
            self.terminal.wait_for(WHOLE_LINE.search, BUILD_SECONDS)

        def is_decided(output: str) -> bool:
            has_exited = PROMPT.search(output) is not None
            return has_exited or matches(expected, render(output))

        self.terminal.wait_for(is_decided, OUTPUT_SECONDS)
        compare(expected, render(self.terminal.take()))

    def run_to_end(self, terminal: Terminal, line: str, expected: str) -> None:
        """Enters a command or a line of input, and checks its whole output."""
        print(line, flush=True)
        deadline = time.monotonic() + OUTPUT_SECONDS
        while True:
            actual, status = enter(terminal, line)
            is_correct = status == 0 and matches(expected, actual)
            if is_correct or not REPEATABLE.match(line) or time.monotonic() > deadline:
                break
            time.sleep(RETRY_SECONDS)
        if status != 0:
            raise Failure(f"exit status {status}:\n{actual}")
        compare(expected, actual)

    def await_delivery(self, expected: str) -> None:
        """Waits for the one-line message that the previous command has published.

        A subscriber does not report when it is ready, and misses earlier messages, so this may publish again."""
        if self.previous is None:
            raise Failure("no command causes this output")
        deadline = time.monotonic() + OUTPUT_SECONDS
        while not self.terminal.wait_for(WHOLE_LINE.search, seconds=1):
            if time.monotonic() > deadline:
                raise Failure(f"this message did not arrive:\n{expected}")
            self.run_to_end(*self.previous)
        compare(expected, render(self.terminal.take()).strip().splitlines()[0])


def enter(terminal: Terminal, line: str) -> tuple[str, int]:
    """Types a `$` or `>` line, and returns the response and the exit status."""
    if line.startswith("$"):
        terminal.type(line[2:] + "\n")
        return terminal.take_until_prompt(BUILD_SECONDS if line.startswith("$ cargo") else OUTPUT_SECONDS)
    terminal.type(line[2:] + "\n\n")
    if not terminal.wait_for(lambda output: output.endswith(END_OF_REPLY), OUTPUT_SECONDS):
        raise Failure(f"no complete reply, after this output:\n{render(terminal.take())}")
    return render(terminal.take().removesuffix(END_OF_REPLY)), 0


def with_free_ports(text: str) -> str:
    """Moves a page's ports, 21000 to 21019, to a free range, so that several checks can run on one machine."""
    # These ranges lie below the ephemeral ports, which another process could take at any moment.
    for hundreds in random.sample(range(211, 320), k=20):
        if all(is_free(hundreds * 100 + offset) for offset in range(20)):
            return text.replace("127.0.0.1:210", f"127.0.0.1:{hundreds}")
    sys.exit("found no free ports")


def is_free(port: int) -> bool:
    try:
        for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


def reader_environment(agent: Path) -> dict[str, str]:
    """Returns an environment with the agent installed, in which the tutorial's builds are cached."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GOSSIP_")}
    environment["PATH"] = f"{agent.parent}{os.pathsep}{os.environ['PATH']}"
    environment["CARGO_TARGET_DIR"] = str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "tutorial")
    environment["CARGO_PROFILE_DEV_DEBUG"] = "false"
    return environment


def follow_page(page: str, agent: Path) -> None:
    # Through a link in each new directory, the checkout would have a new path, and Cargo would rebuild it.
    text = with_free_ports((ROOT / page).read_text()).replace("../gossip/", f"{ROOT}/")
    steps = list(STEP.finditer(text))
    if not any(step["language"] == "console" for step in steps):
        sys.exit(f"{page}: found no output to check")
    with tempfile.TemporaryDirectory() as directory:
        reader = Reader(Path(directory), reader_environment(agent))
        try:
            for step in steps:
                reader.follow(step)
        except Failure as failure:
            line = text.count("\n", 0, step.start()) + 1
            sys.exit(f"{page}:{line}: {failure}")
        finally:
            reader.close()


def check_command_table(agent: Path) -> None:
    """Fails unless the table lists the same commands as `gossip --help`."""
    help_text = subprocess.check_output([agent, "--help"], text=True)
    section = help_text.split("Commands:\n")[1].split("\n\n")[0]
    commands = set(re.findall(r"^  (\S+)", section, re.MULTILINE))
    listed = set(re.findall(r"^\| `([a-z-]+)` \|", (ROOT / COMMAND_TABLE).read_text(), re.MULTILINE))
    if listed != commands:
        sys.exit(f"{COMMAND_TABLE}: missing {sorted(commands - listed)}, unknown {sorted(listed - commands)}")


def main() -> None:
    checks = ["commands", *PAGES]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("agent", type=Path, help="the `gossip` binary")
    parser.add_argument("--only", choices=checks, help="run one check")
    arguments = parser.parse_args()
    agent = arguments.agent.absolute()
    if agent.name != "gossip" or not agent.is_file():
        parser.error(f"{agent} is not a file named `gossip`")
    for name in [arguments.only] if arguments.only else checks:
        if name in PAGES:
            follow_page(PAGES[name], agent)
        else:
            check_command_table(agent)
        print(f"{name}: ok", flush=True)


if __name__ == "__main__":
    main()
