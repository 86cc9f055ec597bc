"""The observations for and against an invariant."""

import time
from dataclasses import dataclass, field
from datetime import UTC, datetime

VIOLATIONS_SHOWN = 5


@dataclass
class Evidence:
    observations: int = 0
    violations: list[str] = field(default_factory=list)

    def expect(self, condition: bool, violation: str) -> None:
        self.observations += 1
        if not condition:
            self.violations.append(violation)

    def holds(self) -> bool:
        """An observer that saw nothing proves nothing."""
        return self.observations > 0 and not self.violations

    def __str__(self) -> str:
        summary = f"{len(self.violations)} of {self.observations} observations failed"
        return "; ".join([summary, *self.violations[:VIOLATIONS_SHOWN]])


def timestamp(monotonic: float) -> str:
    """Formats a monotonic time like the agents' logs."""
    wall = datetime.fromtimestamp(time.time() - time.monotonic() + monotonic, UTC)
    return wall.time().isoformat("milliseconds")
