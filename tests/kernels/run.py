"""Runs real nodes on Debian's kernels: `run.py RINGSLOT FOLDER 'VERSION ...' [SITUATION ...]`, or `make test-kernels`.

    situations.py --> guest.py --> QEMU --> Linux --> init.sh --> ringslot <-- writers.py

scripts/install/kernels.sh puts the kernels into FOLDER. One situation runs at a time, with a new guest in namespaces of
its own, and with its files in memory. So nothing outlasts it. The modules of tests/deploy have to be in PYTHONPATH.
"""

import subprocess
import sys
import time
from pathlib import Path

from situations import SITUATIONS

# The namespaces end with this process, even if it is killed.
ISOLATE = "setpriv --pdeathsig=KILL unshare --user --map-root-user --net --mount --pid --kill-child --mount-proc"


def passes(program: str, kernels: str, version: str, name: str) -> bool:
    start = time.monotonic()
    script = str(Path(__file__).with_name("situations.py"))
    command = [*ISOLATE.split(), sys.executable, "-B", "-u", script, program, kernels, version, name]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode:
        print(done.stdout)
    verdict = "FAILED" if done.returncode else "passed"
    print(f"Linux {version}, {name}: {verdict} after {time.monotonic() - start:.0f} s", flush=True)
    return not done.returncode


def main(program: str, kernels: str, versions: str, *chosen: str) -> None:
    if unknown := set(chosen) - set(SITUATIONS):
        sys.exit(f"There is no situation {', '.join(unknown)}. These exist: {' '.join(SITUATIONS)}")
    if missing := [version for version in versions.split() if not Path(kernels, version, "installed").exists()]:
        sys.exit(f"A kernel is missing. Run: scripts/install/kernels.sh {kernels} {' '.join(missing)}")
    if not Path(program).is_file():
        sys.exit(f"There is no program {program}.")
    names = chosen or tuple(SITUATIONS)
    results = [passes(program, kernels, version, name) for version in versions.split() for name in names]
    if others := [name for name in SITUATIONS if name not in names]:
        print(f"not run: {' '.join(others)}")
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    if len(sys.argv) < 4 or not sys.argv[3].strip():
        sys.exit(__doc__)
    main(*sys.argv[1:])
