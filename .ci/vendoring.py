#!/usr/bin/env python3
"""Follows docs/recipes/vendoring.md in new projects, then builds them without the checkout, a registry or a cache.

The argument is a bare-metal target, for which the copy of the core must also build."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/recipes/vendoring.md"
LICENSES = ["LICENSE-APACHE", "LICENSE-MIT"]
# Stands for a user's change. A program that names the constant compiles only with the edited core.
EDIT = "echo '#[doc(hidden)] impl Config { pub const EDITED: bool = true; }' >> gossip-core/src/lib.rs\n"


def shell(script: str, directory: Path) -> str:
    """Runs and traces a script, and returns its output."""
    return subprocess.check_output(["bash", "-euxo", "pipefail", "-c", script], cwd=directory, text=True)


def check_core_manifest() -> None:
    """Fails if a setting that the core repeats differs from the workspace's."""
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
    core = tomllib.loads((ROOT / "gossip-core/Cargo.toml").read_text())
    differing = [key for key, value in workspace["package"].items() if core["package"].get(key) != value]
    for name, dependency in (core["dependencies"] | core["dev-dependencies"]).items():
        dependency.pop("optional", None)
        if workspace["dependencies"].get(name, dependency) != dependency:
            differing.append(name)
    if core["lints"] != workspace["lints"]:
        differing.append("lints")
    if differing:
        sys.exit(f"gossip-core/Cargo.toml differs from Cargo.toml in: {', '.join(differing)}")


def copy_checkout(copy: Path) -> None:
    """Makes a repository of the working tree. A clone would lack uncommitted changes, and might be shallow."""
    for name in shell("git ls-files --cached --others --exclude-standard", ROOT).splitlines():
        if (ROOT / name).exists():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name, follow_symlinks=False)
    shell("git init -q && git add . && git -c user.name=ci -c user.email=ci@example.com commit -m copy", copy)


def create_project(project: Path, commands: str, source: str) -> None:
    shell(f"cargo new --lib --vcs none {project.name}", project.parent)
    (project / "src/lib.rs").write_text(source)
    shell(commands, project)


def check_licenses(project: Path, listing: str) -> None:
    """Fails unless each listed dependency has a licence file, and gossip's crates have both of ours."""
    listed = {tuple(line.split()[:2]) for line in listing.splitlines()}
    packages = json.loads(shell("cargo metadata --frozen --format-version=1", project))["packages"]
    directories = {(each["name"], f"v{each['version']}"): Path(each["manifest_path"]).parent for each in packages}
    for name, version in listed:
        directory = directories[name, version]
        if name.startswith("gossip-"):
            for file in LICENSES:
                if (directory / file).read_bytes() != (ROOT / file).read_bytes():
                    sys.exit(f"{directory / file} differs from the repository's {file}")
        elif name != project.name and not any(directory.glob("LICEN[CS]E*")) and not (directory / "COPYING").exists():
            sys.exit(f"{directory} has no licence file")


def vendor_standard_library(project: Path) -> None:
    """Adds the dependencies of the standard library, which cargo needs if it builds `core` from source."""
    sysroot = Path(shell("rustc --print sysroot", project).strip())
    for crate in sysroot.glob("lib/rustlib/src/rust/library/vendor/*"):
        shutil.copytree(crate, project / "vendor" / f"std-{crate.name}")


def follow_page(scratch: Path, bare_metal: str) -> None:
    vendor, patch, copy, list_licenses = re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL)
    projects = {
        "unmodified": (vendor, "pub use gossip_tokio::bind;"),
        "patched": (vendor + patch + EDIT, "pub const EDITED: bool = gossip_tokio::Config::EDITED;"),
        "core-alone": (copy + EDIT, "#![no_std] pub const EDITED: bool = gossip_core::Config::EDITED;"),
    }
    copy_checkout(scratch / "gossip")
    for name, (commands, source) in projects.items():
        create_project(scratch / name, commands, source)

    shutil.rmtree(scratch / "gossip")
    os.environ["CARGO_HOME"] = str(scratch / "empty")
    for name in projects:
        check_licenses(scratch / name, shell(list_licenses, scratch / name))
        shell("cargo build --quiet --frozen", scratch / name)
    vendor_standard_library(scratch / "core-alone")
    cross = shlex.quote(str(ROOT / "tools/firmware/cross"))
    shell(f"{cross} {bare_metal} build --quiet --frozen", scratch / "core-alone")


def main() -> None:
    check_core_manifest()
    with tempfile.TemporaryDirectory() as scratch:
        follow_page(Path(scratch), bare_metal=sys.argv[1])


if __name__ == "__main__":
    main()
