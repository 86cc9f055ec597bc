"""The figures of an incident, and the verdict on them."""

from dataclasses import dataclass

from .incidents import CONTROL, Incident

# Both products probe at random, so a single run of gossip may be this much slower than Serf's.
MARGIN_FACTOR = 1.25
MARGIN_SECONDS = 3


@dataclass(frozen=True)
class Result:
    """The figures of one product. `seconds` is `None` if its member lists never became right."""

    seconds: float | None
    false_deaths: int
    other_deaths: int
    bytes_sent: int


@dataclass(frozen=True)
class Comparison:
    incident: Incident
    seed: int
    gossip: Result
    serf: Result
    lag: float

    def faults(self) -> list[str]:
        """Returns the reasons why gossip fails this comparison."""
        faults = []
        if self.gossip.false_deaths and self.incident.name != CONTROL:
            faults.append("false deaths")
        if self.gossip.seconds is None:
            faults.append("never right")
        elif self.serf.seconds is not None and self.gossip.seconds > self.serf.seconds * MARGIN_FACTOR + MARGIN_SECONDS:
            faults.append("slower")
        return faults
