"""Formats comparisons as text, JSON and Markdown."""

import json
from dataclasses import asdict

from .incidents import CONTROL
from .results import Comparison, Result

TEXT_COLUMNS = "{:<19}{:>5}{:>13}{:>11}{:>11}{:>13}{:>6}  {}"
TEXT_HEADER = TEXT_COLUMNS.format("gossip/Serf", "nodes", "seconds", "false", "other", "kB", "lag", "verdict")
MARKDOWN_HEADER = [
    "Incident",
    "Agents",
    "Recovery: gossip",
    "Serf",
    "False deaths: gossip",
    "Serf",
    "Sent: gossip",
    "Serf",
]


def text_row(comparison: Comparison) -> str:
    pairs = [f"{gossip}/{serf}" for gossip, serf in zip(_text_cells(comparison.gossip), _text_cells(comparison.serf))]
    verdict = ", ".join(comparison.faults()) or "ok"
    return TEXT_COLUMNS.format(comparison.incident.name, comparison.incident.nodes, *pairs, comparison.lag, verdict)


def _text_cells(result: Result) -> list[object]:
    seconds = "never" if result.seconds is None else result.seconds
    return [seconds, result.false_deaths, result.other_deaths, result.bytes_sent // 1000]


def json_row(comparison: Comparison) -> str:
    fields = {
        "incident": comparison.incident.name,
        "nodes": comparison.incident.nodes,
        "seed": comparison.seed,
        "gossip": asdict(comparison.gossip),
        "serf": asdict(comparison.serf),
        "lag": comparison.lag,
        "faults": comparison.faults(),
    }
    return json.dumps(fields)


def markdown_table(comparisons: list[Comparison]) -> str:
    rule = ["---"] * len(MARKDOWN_HEADER)
    body = [_markdown_row(comparison) for comparison in comparisons if comparison.incident.name != CONTROL]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [MARKDOWN_HEADER, rule, *body])


def _markdown_row(comparison: Comparison) -> list[str]:
    results = comparison.gossip, comparison.serf
    return [
        comparison.incident.description,
        str(comparison.incident.nodes),
        *("never" if result.seconds is None else f"{result.seconds} s" for result in results),
        *(f"{result.false_deaths:,}" for result in results),
        *(f"{result.bytes_sent // 1000:,} kB" for result in results),
    ]
