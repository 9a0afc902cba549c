"""Machines with Debian and systemd, which systemd-nspawn boots. Machine N has 10.0.0.N on a bridge of our own."""

import resource
import subprocess
from pathlib import Path
from typing import Self

from sandbox import DEADLINE_S, WORK, failure_of, run, start, until

# The exit status of systemd-nspawn when the machine wants to boot again.
REBOOT = 133
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"


class Machine:
    """A machine on a copy of an installation. The tarball and the Debian package are in its `/mnt`."""

    def __init__(self, installation: Path, number: int) -> None:
        self.name, self.address = f"machine{number}", f"10.0.0.{number}"
        self.root, changes, scratch = (WORK / self.name / name for name in ["root", "changes", "scratch"])
        for folder in [self.root, changes, scratch]:
            folder.mkdir(parents=True)
        layers = f"lowerdir={installation},upperdir={changes},workdir={scratch}"
        run("mount", "-t", "overlay", "-o", layers, "overlay", self.root)
        (self.root / "etc/machine-id").write_text(f"{number:032x}\n")
        if failure_of("ip", "link", "show", "machines"):
            run("ip", "link", "add", "machines", "up", "type", "bridge")
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self.name, "type", "veth", "peer", "eth0", "netns", self.name)
        run("ip", "link", "set", self.name, "master", "machines", "up")
        run("ip", "-n", self.name, "address", "add", f"{self.address}/24", "dev", "eth0")
        for link in ["lo", "eth0"]:
            run("ip", "-n", self.name, "link", "set", link, "up")

    def __enter__(self) -> Self:
        self.boot()
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        if failure and self.nspawn.poll() is None:
            (WORK / f"{self.name}-journal.log").write_text(self.attempt("journalctl -n 25 -u 'ringslot*'").stdout)
        self.nspawn.terminate()
        self.nspawn.wait(DEADLINE_S)

    def boot(self) -> None:
        # Each systemd needs a tree of cgroups for itself.
        top = Path("/sys/fs/cgroup")
        trees = [tree for tree in [top, top / "systemd", top / "unified"] if (tree / "cgroup.procs").exists()]
        enter = "".join(f"mkdir -p {tree}/{self.name}; echo $$ > {tree}/{self.name}/cgroup.procs; " for tree in trees)
        # The defaults of systemd-nspawn may be above what we are allowed.
        names = ["RLIMIT_NOFILE", "RLIMIT_MEMLOCK", "RLIMIT_NPROC", "RLIMIT_SIGPENDING"]
        limits = {name: resource.getrlimit(getattr(resource, name))[1] for name in names}
        self.nspawn = start(
            self.name,
            *["sh", "-ec", f'{enter}exec "$@"', "sh", "systemd-nspawn", "--boot", "--register=no", "--keep-unit"],
            *[f"--directory={self.root}", f"--machine={self.name}", f"--bind-ro={WORK}/dist:/mnt"],
            *[f"--network-namespace-path=/run/netns/{self.name}", "--link-journal=no", "--resolv-conf=off"],
            *(f"--rlimit={name}={limit if limit >= 0 else 'infinity'}" for name, limit in limits.items()),
        )

        def obstacle() -> str:
            assert self.nspawn.poll() is None, f"{self.name} does not boot"
            state = self.attempt("systemctl is-system-running").stdout if self.init() else "no systemd"
            return "" if state.strip() in ["running", "degraded"] else state

        until(f"{self.name} has booted", obstacle)

    def reboot(self) -> None:
        self.attempt("systemctl reboot")
        assert self.nspawn.wait(DEADLINE_S) == REBOOT
        self.boot()

    def init(self) -> str:
        """Returns the process id of the machine's systemd, or an empty text before that runs."""
        pid = self.nspawn.pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            try:
                if Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                    return child
            except OSError:
                continue
        return ""

    def attempt(self, commands: str) -> subprocess.CompletedProcess[str]:
        """Runs commands in bash as root, up to the first that fails. `stdout` of the result has both outputs."""
        shell = ["env", "-i", f"PATH={PATH}", "DEBIAN_FRONTEND=noninteractive", "bash", "-ec", commands]
        return subprocess.run(
            ["nsenter", "--all", "--target", self.init(), *shell],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=DEADLINE_S,
            check=False,
        )

    def run(self, commands: str) -> str:
        """Runs commands, and returns their output. Fails if one of them does."""
        done = self.attempt(commands)
        assert done.returncode == 0, f"{self.name}: {commands}\n{done.stdout}"
        return done.stdout.strip()

    def wait_for(self, commands: str, text: str, times: int = 1) -> None:
        """Runs commands again and again, until their output has a text so many times or more."""

        def obstacle() -> str:
            output = self.attempt(commands).stdout
            return "" if output.count(text) >= times else f"{commands}: {output}"

        until(f"{self.name} says {text}", obstacle)
