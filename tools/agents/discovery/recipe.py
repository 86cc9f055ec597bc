"""Extracts configurations from the DNS recipe, so that the scenarios test what readers copy."""

import re

from ..testbed.system import REPOSITORY, Failure

PAGE = REPOSITORY / "docs/recipes/dns.md"
CLUSTER = "--cluster=orders"


def code_block(containing: str) -> str:
    """Returns the only code block that contains the given text."""
    blocks: list[str] = re.findall(r"^```\w+\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    found = [block for block in blocks if containing in block]
    if len(found) != 1:
        raise Failure(f"{PAGE} has {len(found)} code blocks with `{containing}` instead of one")
    return found[0]
