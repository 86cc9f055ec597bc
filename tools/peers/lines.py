#!/usr/bin/env python3
"""Counts the lines of Rust or Go in source directories, without blank lines, comments, tests and simulators."""

import argparse
import re
from pathlib import Path

EXCLUDED_NAME = re.compile(r"tests?|testing|.*_test|sim")
# rustfmt ends an item at the indentation at which it begins.
TEST_ITEM = re.compile(r"^( *)#\[cfg\((?:all\()?test\b.*\n(?:.*\n)*?\1(?:\S.*)?[;,}]$", re.MULTILINE)
COMMENT = re.compile(r"^\s*(?://.*|/\*[\s\S]*?\*/)", re.MULTILINE)


def count(directory: Path) -> int:
    total = 0
    for file in [*directory.rglob("*.rs"), *directory.rglob("*.go")]:
        if any(map(EXCLUDED_NAME.fullmatch, file.relative_to(directory).with_suffix("").parts)):
            continue
        code = TEST_ITEM.sub("", COMMENT.sub("", file.read_text(encoding="utf-8")))
        total += sum(1 for line in code.splitlines() if line.strip())
    return total


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directories", nargs="+", type=Path)
    directories = parser.parse_args().directories
    for directory in directories:
        if not directory.is_dir():
            parser.error(f"not a directory: {directory}")
    print(sum(map(count, directories)))


if __name__ == "__main__":
    main()
