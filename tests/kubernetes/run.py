"""Runs the chart under Kubernetes's own control plane: `run.py RINGSLOT JOBS [SITUATION ...]`, or `make test-kubernetes`.

    helm, kubectl --> API server <-- controllers, scheduler
                          ^
                      kubelet.py --> pod.py --> runtime.py --> ringslot <-- client.py

Each situation of catalog.py gets all of this anew, in namespaces of its own, with its files in memory. So nothing
outlasts it. JOBS situations run at a time. The modules of tests/deploy have to be in PYTHONPATH.
"""

import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from catalog import SITUATIONS

UNSHARE = ["unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]


def passes(program: str, name: str) -> bool:
    start = time.monotonic()
    inside = [sys.executable, "-B", "-u", str(Path(__file__).with_name("situation.py")), program, name]
    command = ["setpriv", "--pdeathsig=KILL", *UNSHARE, *inside]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    has_passed = done.returncode == 0
    verdict = f"{name}: {'passed' if has_passed else 'FAILED'} after {time.monotonic() - start:.0f} s"
    print(verdict if has_passed else f"{done.stdout}\n{verdict}", flush=True)
    return has_passed


def main(program: str, jobs: str, *chosen: str) -> None:
    if unknown := set(chosen) - set(SITUATIONS):
        sys.exit(f"There is no situation {', '.join(unknown)}. These exist: {' '.join(SITUATIONS)}")
    names = chosen or tuple(SITUATIONS)
    pool = ThreadPoolExecutor(int(jobs))
    try:
        results = list(pool.map(lambda name: passes(program, name), names))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    if failed := [name for name, has_passed in zip(names, results, strict=True) if not has_passed]:
        sys.exit(f"{len(failed)} of {len(names)} situations have failed: {' '.join(failed)}")
    print(f"{len(names)} of {len(SITUATIONS)} situations were run, and have passed")


if __name__ == "__main__":
    main(*sys.argv[1:])
