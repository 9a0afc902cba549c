"""Stands in for a container runtime, the network of the pods and their DNS.

A pod has a network namespace on one bridge, and an address that no pod had before. A container has a read-only root
with its volumes, the boot id of its host, its memory limit, and no io_uring. The programs of this machine and one
`ringslot` stand for its image. The user ids of a container, its capabilities and its CPU limit are not applied.
"""

import itertools
import os
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from helm import NAMESPACE, Document
from sandbox import SOURCE, WORK, run

# All containers have this root. What differs between them is mounted where only they see it.
ROOT = WORK / "root"
SYSTEM = ["usr", "bin", "sbin", "lib", "lib64", "proc", "sys", "dev"]
PATH = "/image:/usr/bin:/bin"
FILTERED = [sys.executable, "-B", str(SOURCE / "tests/deploy/seccomp.py"), "no-uring", "--root", str(ROOT)]
NUMBERS = itertools.count(1)


def make_root() -> None:
    for folder in [*SYSTEM, "etc", "image"]:
        (ROOT / folder).mkdir(parents=True)
    (ROOT / "image/ringslot").touch()
    (ROOT / "etc/nsswitch.conf").write_text("hosts: files\n")
    (ROOT / "etc/host.conf").write_text("multi on\n")
    (WORK / "cgroup").write_text("0::/\n")


def publish_names(slices: list[Document]) -> None:
    """Gives the headless services the addresses that Kubernetes's controller has listed for them."""
    lines = []
    for one in slices:
        labels = one["metadata"]["labels"]
        service = f"{labels['kubernetes.io/service-name']}.{NAMESPACE}.svc.cluster.local"
        for endpoint in one["endpoints"] or []:
            if "service.kubernetes.io/headless" in labels and endpoint["conditions"]["ready"]:
                names = [service, f"{endpoint['hostname']}.{service}"]
                lines += [f"{endpoint['addresses'][0]} {name}\n" for name in names]
    (ROOT / "etc/hosts.new").write_text("".join(lines))
    (ROOT / "etc/hosts.new").replace(ROOT / "etc/hosts")


class Network:
    """The network namespace of a pod."""

    def __init__(self) -> None:
        number = next(NUMBERS)
        self.name, self.ip = f"pod{number}", f"10.0.{1 + number // 200}.{1 + number % 200}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "up", "master", "pods", "type", "veth", "peer", "eth0", "netns", self.name)
        for setting in ["link set lo up", "link set eth0 up", f"address add {self.ip}/16 dev eth0"]:
            run("ip", "-netns", self.name, *setting.split())

    def unplug(self) -> None:
        run("ip", "link", "set", self.name, "down")

    def remove(self) -> None:
        run("ip", "link", "delete", self.name)
        run("ip", "netns", "delete", self.name)


@dataclass
class Container:
    """What a container is started with."""

    program: Path
    command: list[str]
    environment: dict[str, str]
    # The folder, where it is mounted, and whether that is read-only.
    mounts: list[tuple[Path, str, bool]]
    boot_id: Path
    memory_limit: str
    network: Network

    def start(self, log: Path) -> subprocess.Popen[bytes]:
        steps = [f"mount --bind {ROOT} {ROOT}", f"cd {ROOT}"]
        steps += [f"mount --rbind /{folder}/ {folder}" for folder in SYSTEM if os.path.exists(f"/{folder}")]
        steps += [
            f"mount --bind {shlex.quote(str(self.program))} image/ringslot",
            f"mount --bind {self.boot_id} proc/sys/kernel/random/boot_id",
            f"mount --bind {WORK}/cgroup proc/$$/cgroup",
            "mount -t tmpfs none sys/fs/cgroup",
            "echo memory >sys/fs/cgroup/cgroup.controllers",
            f"echo {self.memory_limit} >sys/fs/cgroup/memory.max",
        ]
        for folder, place, is_read_only in self.mounts:
            steps += [f"mkdir -p .{place}", f"mount --bind {'-o ro ' * is_read_only}{folder} .{place}"]
        steps += [f"mount -o remount,bind,ro {ROOT}", f"exec {shlex.join([*FILTERED, *self.inside(self.command)])}"]
        namespaces = ["nsenter", f"--net=/run/netns/{self.network.name}", "unshare", "--mount"]
        with log.open("ab") as output:
            return subprocess.Popen(
                [*namespaces, "sh", "-ec", "\n".join(steps)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def inside(self, command: list[str]) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["/usr/bin/env", "-i", f"PATH={PATH}", *variables, *command]

    def execute(self, process: subprocess.Popen[bytes], command: list[str], timeout_s: int) -> tuple[bool, str]:
        """Runs a command beside the process of the container. Returns whether it has succeeded, and its output."""
        entered = ["nsenter", f"--target={process.pid}", "--net", "--root", "--wd", *self.inside(command)]
        try:
            # Until the process has its root, the command would run among the files of the machine.
            if not os.path.exists(f"/proc/{process.pid}/root/image/ringslot"):
                return False, "the container does not run"
            done = subprocess.run(entered, capture_output=True, text=True, timeout=timeout_s, check=False)
        except subprocess.TimeoutExpired:
            return False, "timed out"
        return done.returncode == 0, (done.stdout + done.stderr).strip()
