"""Runs the packages under a real systemd, and the image under Podman. `make test-packages` runs this as root:

    NOTICES=FOLDER python3 installed.py RINGSLOT ROOTS DOCKER_COMPOSE INSTALLED PART...

deploy/notices.sh has written FOLDER, because root may have no cargo.

ROOTS has two installations of Debian, `image` and `machine`, which are only read. INSTALLED is the program that
`cargo install` has made. This program makes a child of each cgroup that it is in. It runs itself again in those, and in
new namespaces whose network has no way out. So all its processes end with it, and so do its files, which are in memory.
"""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import containers
import packages
import replacement
import units
from sandbox import SOURCE, WORK, run

CGROUPS = Path("/sys/fs/cgroup")
INSIDE = "--inside"


def hierarchies() -> list[tuple[Path, str, Path]]:
    """Returns for each hierarchy its mount point, its controllers (none for version 2), and our cgroup."""
    mounts = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    found = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, ours = line.split(":", 2)
        for _, place, kind, options, *_ in mounts:
            is_it = kind == "cgroup" and controllers.split(",")[0] in options.split(",")
            if Path(place).is_relative_to(CGROUPS) and (is_it or kind == "cgroup2" and not controllers):
                found.append((Path(place), controllers, Path(place + ours)))
                break
    return found


def run_inside() -> int:
    """Runs this program again in new cgroups and namespaces, and returns its exit status."""
    children = [ours / f"ringslot-packages-{os.getpid()}" for _, _, ours in hierarchies()]
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        for child in children:
            child.mkdir()
            # A cpuset of version 1 begins without processors and memory.
            if (child / "cpuset.memory_migrate").exists():
                for name in ["cpuset.cpus", "cpuset.mems"]:
                    (child / name).write_text((child.parent / name).read_text())
        enter = "".join(f"echo $$ > '{child}/cgroup.procs'; " for child in children) + 'exec "$@"'
        namespaces = ["--net", "--mount", "--pid", "--cgroup", "--ipc", "--uts", "--kill-child", "--mount-proc"]
        again = ["catatonit", "--", sys.executable, "-B", __file__, INSIDE, *sys.argv[1:]]
        return subprocess.run(["sh", "-ec", enter, "sh", "unshare", *namespaces, *again], check=False).returncode
    finally:
        for child in children:
            remove_cgroup(child)


def remove_cgroup(cgroup: Path) -> None:
    """Removes a cgroup and those below it. Their last processes may still be ending."""
    for folder, _, _ in os.walk(cgroup, topdown=False):
        for _ in range(100):
            if not Path(folder, "cgroup.procs").read_text():
                break
            time.sleep(0.1)
        os.rmdir(folder)


def mount_anew() -> None:
    """Covers what Podman and systemd write to, so that they see only our cgroups and leave no files."""
    found = hierarchies()
    run("mount", "-t", "sysfs", "sysfs", "/sys")
    if all(place != CGROUPS for place, _, _ in found):
        run("mount", "-t", "tmpfs", "tmpfs", CGROUPS)
    for place, controllers, _ in found:
        place.mkdir(exist_ok=True)
        run("mount", "-t", "cgroup" if controllers else "cgroup2", "-o", controllers or "rw", "cgroup", place)
    for folder in ["/run", "/dev/shm"]:
        run("mount", "-t", "tmpfs", "tmpfs", folder)
    # Podman has caches there, whatever its configuration says.
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/var/lib/containers")
    run("ip", "link", "set", "lo", "up")
    WORK.mkdir()


def test(program: Path, roots: Path, compose: Path, installed: Path, names: list[str]) -> None:
    run(SOURCE / "deploy/dist.sh", program, WORK / "dist")
    (package,) = WORK.glob("dist/*.deb")

    def image() -> None:
        containers.one_container(roots, program)
        replacement.programs()
        replacement.unwritable_directory()
        replacement.memory_limit()

    def compose_files() -> None:
        containers.six_nodes(roots, program, compose)
        replacement.services(compose)
        replacement.manual(compose)

    parts = {
        "lintian": lambda: run("lintian", "--fail-on", "error", package),
        "service": lambda: units.one_service(roots / "machine"),
        "cluster": lambda: units.first_cluster(roots / "machine"),
        "image": image,
        "compose": compose_files,
        "cargo": lambda: packages.run_local_cluster("cargo-install", installed),
    }
    assert names and set(names) <= set(parts), f"the parts are: {' '.join(parts)}"
    for name in names:
        began = time.monotonic()
        print(f"==> {name}", flush=True)
        parts[name]()
        print(f"==> {name}: passed in {time.monotonic() - began:.0f} s", flush=True)
    print(f"{len(names)} passed, 0 failed")


def main() -> None:
    if os.geteuid() != 0 or len(sys.argv) < 6 or "NOTICES" not in os.environ:
        sys.exit(__doc__)
    if sys.argv[1] != INSIDE:
        sys.exit(run_inside())
    assert os.getppid() == 1 and os.getpid() == 2, "these are not new namespaces"
    program, roots, compose, installed = (Path(name).resolve() for name in sys.argv[2:6])
    mount_anew()
    try:
        test(program, roots, compose, installed, sys.argv[6:])
    except BaseException:
        containers.save_logs()
        for log in sorted(WORK.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text(errors='replace')[-3000:]}", flush=True)
        raise


if __name__ == "__main__":
    main()
