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


def text_row(row: Comparison) -> str:
    pairs = [f"{gossip}/{serf}" for gossip, serf in zip(_text_cells(row.gossip), _text_cells(row.serf))]
    verdict = ", ".join(row.faults()) or "ok"
    return TEXT_COLUMNS.format(row.incident.name, row.incident.nodes, *pairs, row.lag, verdict)


def _text_cells(result: Result) -> list[object]:
    seconds = "never" if result.seconds is None else result.seconds
    return [seconds, result.false_deaths, result.other_deaths, result.bytes_sent // 1000]


def json_row(row: Comparison) -> str:
    fields = {
        "incident": row.incident.name,
        "nodes": row.incident.nodes,
        "seed": row.seed,
        "gossip": asdict(row.gossip),
        "serf": asdict(row.serf),
        "lag": row.lag,
        "faults": row.faults(),
    }
    return json.dumps(fields)


def markdown_table(rows: list[Comparison]) -> str:
    rule = ["---"] * len(MARKDOWN_HEADER)
    body = [_markdown_row(row) for row in rows if row.incident.name != CONTROL]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [MARKDOWN_HEADER, rule, *body])


def _markdown_row(row: Comparison) -> list[str]:
    results = row.gossip, row.serf
    return [
        row.incident.description,
        str(row.incident.nodes),
        *("never" if result.seconds is None else f"{result.seconds} s" for result in results),
        *(f"{result.false_deaths:,}" for result in results),
        *(f"{result.bytes_sent // 1000:,} kB" for result in results),
    ]
