#!/usr/bin/env python3
"""Checks each published crate, with all features, against the oldest direct dependencies that its manifest allows.

Each crate is resolved alone, through a temporary application that repeats its requirements. Resolving the workspace
instead would let dev-dependencies and the agent raise the versions that users of a library need."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent


def application_manifest(package: dict[str, Any]) -> str:
    """Returns a manifest that depends on a package of `cargo metadata`, and on its direct dependencies."""
    path = json.dumps(str(Path(package["manifest_path"]).parent))
    features = json.dumps(list(package["features"]))
    lines = [
        'package = { name = "application", edition = "2024" }',
        'lib.path = "lib.rs"',
        "[workspace]",
        "[dependencies]",
        f"{package['name']} = {{ path = {path}, features = {features} }}",
    ]
    for dependency in package["dependencies"]:
        if dependency["kind"] != "dev" and "path" not in dependency:
            lines.append(f'{dependency["name"]} = {{ version = "{dependency["req"]}", default-features = false }}')
    return "\n".join(lines)


def compiles(package: dict[str, Any], builds: Path) -> bool:
    print(f"== {package['name']}", flush=True)
    resolve = ["cargo", "generate-lockfile", "--quiet", "-Z", "direct-minimal-versions"]
    check = ["cargo", "check", "--quiet", "--locked", "--package", package["name"], "--target-dir", str(builds)]
    with tempfile.TemporaryDirectory() as application:
        Path(application, "Cargo.toml").write_text(application_manifest(package))
        Path(application, "lib.rs").touch()
        # Only the resolution needs an unstable option.
        if subprocess.call(resolve, cwd=application, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}):
            return False
        return subprocess.call(check, cwd=application) == 0


def main() -> None:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT))
    builds = Path(metadata["target_directory"], "minimal")
    published = [package for package in metadata["packages"] if package["publish"] != []]
    failed = [package["name"] for package in published if not compiles(package, builds)]
    if failed:
        sys.exit(f"failed with minimal versions: {', '.join(failed)}")


if __name__ == "__main__":
    main()
