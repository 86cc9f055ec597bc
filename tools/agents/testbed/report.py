"""The output of a scenario: one line per figure, with its result and the machine's load."""

import os


class Report:
    def __init__(self, scenario: str) -> None:
        self.scenario = scenario
        self.misses = 0

    def note(self, text: str) -> None:
        """Prints a figure that has no target."""
        self._print("", text)

    def check(self, is_met: bool, text: str) -> None:
        self.misses += not is_met
        self._print("ok" if is_met else "MISS", text)

    def at_most(self, label: str, value: float, limit: float, unit: str) -> None:
        self.check(value <= limit, f"{label}: {value:.2f} {unit} (at most {limit:g})")

    def none(self, label: str, found: int | list[str]) -> None:
        self.check(not found, f"{label}: {found or 0}")

    def _print(self, verdict: str, text: str) -> None:
        # One write, so that the lines of concurrent scenarios do not mix.
        print(f"{verdict:4} {self.scenario:12} {text}  [load {os.getloadavg()[0]:.1f}]\n", end="", flush=True)
