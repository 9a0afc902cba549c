"""Finds the programs of a measurement: Ringslot, and the servers beside which it is measured."""

import argparse
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
RINGSLOT = "Ringslot"
# The folders in which `make peers` installs servers.
NEWEST = ("valkey", "redis_8")
PEERS = (*NEWEST, "redis_7")


def add_options(parser: argparse.ArgumentParser) -> None:
    """Adds `--ringslot` and `--peers`, whose values are the arguments of `ringslot` and `others`."""
    parser.add_argument("--ringslot", metavar="PATH", help="the program to measure; by default that of `make bench`")
    parser.add_argument("--peers", action="store_true", help="compare only with Valkey and Redis 8 of `make peers`")


def ringslot(path: str | None) -> str:
    """Returns the program at this path, or else the one that RINGSLOT_BIN names, or else one that cargo has built."""
    named = path or os.environ.get("RINGSLOT_BIN")
    for program in [named] if named else [str(TARGET / profile / "ringslot") for profile in ("release", "fast")]:
        if os.path.isfile(program):
            return os.path.abspath(program)
    sys.exit(f"no {named or 'ringslot binary'}: `make bench` builds it, or name one with --ringslot or RINGSLOT_BIN")


def others(only_newest: bool) -> dict[str, str]:
    """Returns the name and the program of each server to compare with.

    These are the newest peers if they are asked for, or else the program that RINGSLOT_REFERENCE names, or else all that are
    installed: by `make peers` in the folder RINGSLOT_PEERS, or on the PATH. Of two with the same name, the first counts.
    """
    folder = Path(os.environ.get("RINGSLOT_PEERS", ROOT / "target/peers"))
    # Valkey has this name, too.
    peers = [str(folder / peer / "bin/redis-server") for peer in (NEWEST if only_newest else PEERS)]
    if only_newest:
        programs = peers
    elif reference := os.environ.get("RINGSLOT_REFERENCE"):
        programs = [reference]
    else:
        programs = [program for program in (*peers, "valkey-server", "redis-server") if shutil.which(program)]
    found: dict[str, str] = {}
    for program in programs:
        path = shutil.which(program)
        if path is None:
            sys.exit(f"no {program}: `make {'peers' if only_newest else 'bench'}` installs it")
        found.setdefault(name_of(path), os.path.abspath(path))
    if not found:
        sys.exit("no server to compare with: `make peers` installs some")
    return found


def sides(options: argparse.Namespace) -> dict[str, str]:
    """Returns the name and the program of each server that the options of `add_options` choose, Ringslot first."""
    return {RINGSLOT: ringslot(options.ringslot), **others(options.peers)}


def version_of(program: str) -> str:
    """Returns the line that a server prints for `-v`."""
    return subprocess.run([program, "-v"], check=False, capture_output=True, text=True).stdout.strip()


def name_of(program: str) -> str:
    """Returns the name of a server for the tables, such as `Valkey 9.1`."""
    text = version_of(program)
    found = re.match(r"(\w+) .*?v=(\d+\.\d+)", text)
    if found is None:
        sys.exit(f"{program} -v tells no version: {text!r}")
    return f"{found[1]} {found[2]}"


def with_cores(program: str, cores: int) -> list[str]:
    """Returns the command for a server with so many data cores. Only Ringslot has that directive."""
    return [program, "--cores", str(cores)] if "ringslot=" in version_of(program) else [program]


def measurements() -> str:
    """Returns the program of benches/src: the one that RINGSLOT_BENCHES names, or else one that this builds."""
    if named := os.environ.get("RINGSLOT_BENCHES"):
        return os.path.abspath(named)
    if subprocess.run(["cargo", "build", "--release", "-p", "ringslot-benches"], check=False, cwd=ROOT).returncode:
        sys.exit("the program of benches/src cannot be built")
    return str(TARGET / "release/ringslot-benches")
