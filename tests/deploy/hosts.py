"""Hosts that are namespaces on one bridge. Each has its own /etc and /var/lib, so the manual's commands run as they are written.

The host 10.0.0.1 has the network of the test, with its loopback address. A stand-in for systemd runs the ExecStart of the units in
deploy/. Their users, sandboxes and timers are left to `make test-packages`.
"""

import os
import re
import shlex
import subprocess
import uuid
from collections.abc import Iterable
from pathlib import Path

from sandbox import DEADLINE_S, SOURCE, WORK, run, start

NUMBERS = (1, 2, 3, 10, 20)
ETC = {
    "passwd": "root:x:0:0::/:/bin/sh\n",
    # The user namespace has only one group.
    "group": "ringslot:x:0:\n",
    "hosts": "".join(f"10.0.0.{number} host{number}.example\n" for number in NUMBERS),
    "nsswitch.conf": "hosts: files\n",
}


class Host:
    """The machine with the address 10.REGION.0.NUMBER."""

    def __init__(self, number: int, region: int = 0) -> None:
        self.address, is_ours = f"10.{region}.0.{number}", (region, number) == (0, 1)
        self.root = WORK / self.address
        self.services: dict[str, subprocess.Popen[bytes]] = {}
        for folder in ["etc/ringslot", "etc/haproxy", "etc/default", "etc/systemd/system", "lib"]:
            (self.root / folder).mkdir(parents=True)
        for name, text in ETC.items():
            (self.root / "etc" / name).write_text(text)
        self.spaces = ["--mount"] if is_ours else ["--mount", "--net"]
        # Nodes tell machines apart by this id, and put a replica on another one than its primary.
        (self.root / "boot_id").write_text(str(uuid.uuid4()))
        script = "mount --bind boot_id /proc/sys/kernel/random/boot_id; "
        script += "mount --bind lib /var/lib; mount --bind etc /etc; echo; exec sleep infinity"
        self.keeper = subprocess.Popen(
            ["unshare", *self.spaces, "sh", "-ec", script], cwd=self.root, stdout=subprocess.PIPE
        )
        assert self.keeper.stdout and self.keeper.stdout.readline()
        if not is_ours:
            link = f"host{region * 100 + number}"
            run(*f"ip link add name {link} up master hub type veth peer name eth0 netns {self.keeper.pid}".split())
            self.run(f"ip link set lo up; ip link set eth0 up; ip address add {self.address}/15 dev eth0")

    def shell(self, commands: str, folder: Path = WORK) -> list[str]:
        """Returns the command line of a shell on this host."""
        return ["nsenter", f"--target={self.keeper.pid}", *self.spaces, "bash", "-ec", f"cd {folder}\n{commands}"]

    def run(self, commands: str, folder: Path = WORK) -> str:
        """Runs commands, and then stops and starts units as the commands have asked. Returns the output."""
        output = run(*self.shell('systemctl() { echo "@systemctl $*"; }\n' + commands, folder))
        for action, units in re.findall(r"(?m)^@systemctl (\w+ --now|start|restart|reload|stop) (.*)", output):
            for unit in units.split():
                if action in ["disable --now", "stop", "restart", "reload"] and unit in self.services:
                    self.stop(unit)
                if action in ["enable --now", "start", "restart", "reload"]:
                    self.start_unit(unit)
        return output

    def start(self, name: str, command: str, folder: Path = WORK) -> None:
        self.services[name] = start(f"{self.address}-{name}", *self.shell(f"exec {command}", folder))

    def stop(self, name: str) -> None:
        process = self.services.pop(name)
        process.terminate()
        process.wait(DEADLINE_S)

    def start_unit(self, unit: str) -> None:
        if unit == "haproxy":
            self.start(unit, "/usr/sbin/haproxy -f /etc/haproxy/haproxy.cfg")
            return
        name, _, instance = unit.partition("@")
        file = name if "." in name else f"{name}.service"
        installed = self.root / "etc/systemd/system" / file
        text = (installed if installed.exists() else SOURCE / "deploy" / file).read_text()
        if name.endswith(".timer"):
            return
        settings = dict(re.findall(r"(?m)^(\w+)=(.*)", text))
        command = (
            settings["ExecStart"].removeprefix("/usr/local/bin/").replace("ringslot.conf", f"{instance or name}.conf")
        )
        state = Path("/var/lib", settings.get("StateDirectory", ""), instance)
        self.run(f"mkdir -p {state}")
        if "EnvironmentFile" in settings:
            variables = f"set -af; {settings.get('Environment', ':')}; . {settings['EnvironmentFile']}"
            command = f"bash -ec {shlex.quote(f'{variables}; exec {command}')}"
        if settings["Type"] == "oneshot":
            self.run(command)
        else:
            self.start(unit, command, state)

    def crash(self) -> None:
        """Kills all services."""
        while self.services:
            _, process = self.services.popitem()
            process.kill()
            process.wait()

    def reset(self) -> None:
        """Kills all services, and removes their data and configuration."""
        self.crash()
        run("sh", "-c", "rm -rf lib/* etc/ringslot/*", cwd=self.root)


def make_hosts(program: Path, numbers: Iterable[int] = NUMBERS) -> list[Host]:
    """Makes the bridge and the hosts with these numbers, which have the program on their PATH."""
    (WORK / "bin").mkdir()
    (WORK / "bin/ringslot").symlink_to(program)
    os.environ["PATH"] = f"{WORK}/bin:{os.environ['PATH']}"
    # The hosts share the processors of one machine, and a full sync need not begin with five idle seconds.
    # Without the unit's limit on open files, nodes would lower maxclients, each to its own number.
    os.environ["RINGSLOT_DEFAULTS"] = "cores 1\nrepl-diskless-sync-delay 0\nmaxclients 1000"
    run("sh", "-ec", "ip link add name hub up type bridge; ip address add 10.0.0.1/15 dev hub")
    return [Host(number) for number in numbers]
