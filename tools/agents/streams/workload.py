"""Sends messages and keys from each member in turn, and tracks their delivery."""

from ..testbed.agent import Agent
from ..testbed.system import stragglers

TOPIC = "workload"
TIMEOUT_SECONDS = 30


def members_without(keys: dict[str, str], agents: list[Agent]) -> int:
    """Waits for these shared keys, and counts the members with a missing or different value."""
    return len(stragglers(agents, lambda agent: agent.keys().items() >= keys.items(), TIMEOUT_SECONDS))


class Workload:
    """Its keys and messages begin with `prefix`."""

    def __init__(self, agents: list[Agent], prefix: str = "workload") -> None:
        self.agents, self.prefix = agents, prefix
        self.subscriptions = [agent.subscribe(TOPIC) for agent in agents]
        self.messages: list[str] = []
        self.keys: dict[str, str] = {}

    def step(self) -> None:
        """Has the next member publish a message and overwrite its shared key."""
        agent = self.agents[len(self.messages) % len(self.agents)]
        key, text = f"{self.prefix}/{agent.name}", f"{self.prefix} {len(self.messages)}"
        agent.publish(TOPIC, text)
        agent.set_key(key, text)
        self.messages.append(text)
        self.keys[key] = text

    def members_without_all_messages(self) -> int:
        """Waits for the messages, and counts the members that do not have each exactly once."""
        expected = sorted(self.messages)
        return len(stragglers(self.subscriptions, lambda topic: sorted(topic.payloads()) == expected, TIMEOUT_SECONDS))

    def members_without_all_keys(self) -> int:
        return members_without(self.keys, self.agents)

    def gaps(self) -> int:
        return sum(subscription.gaps() for subscription in self.subscriptions)
