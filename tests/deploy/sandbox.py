"""What the programs of this folder share: their namespaces, commands, and waiting.

Each program takes the path of ringslot, and has to be the first process of new namespaces:

    unshare --user --map-root-user --net --mount --pid --kill-child --mount-proc python3 PROGRAM RINGSLOT

Its files are in a file system in memory, so that they end with it, as its processes do.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
WORK = Path("/run/ringslot")
# How long anything may take. The machine may be busy.
DEADLINE_S = 120


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """Runs a command and returns its output. Fails if the command does."""
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def until(what: str, obstacle: Callable[[], object]) -> None:
    """Waits until `obstacle` returns nothing."""
    start = time.monotonic()
    while found := obstacle():
        assert time.monotonic() - start < DEADLINE_S, f"not true in time: {what}: {found}"
        time.sleep(0.2)
    print(f"{time.monotonic() - start:5.1f} s until {what}", flush=True)


def failure_of(*command: str | Path) -> str:
    """Runs a probe. Returns what it says if it fails, and else an empty text."""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else f"{done.returncode}: {done.stdout}{done.stderr}"


def start(name: str, *command: str | Path, cwd: Path = WORK) -> subprocess.Popen[bytes]:
    """Starts a process, whose output is shown if the test fails."""
    with (WORK / f"{name}.log").open("ab") as log:
        return subprocess.Popen(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def main(test: Callable[[Path], None]) -> None:
    """Prepares the namespaces, and runs a test with the path of ringslot."""
    if os.getpid() != 1 or len(sys.argv) < 2:
        sys.exit(__doc__)
    run("mount", "-t", "tmpfs", "tmpfs", WORK.parent)
    run("ip", "link", "set", "lo", "up")
    WORK.mkdir()
    try:
        test(Path(sys.argv[1]).resolve())
    except BaseException:
        for log in sorted(WORK.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text()[-6000:]}")
        raise
    print("passed")
