"""Does what `ringslot init` prints, as an operator would: each step on the machine, and in the folder, that its text names."""

import json
import re
import subprocess
from functools import partial
from pathlib import Path

from hosts import Host
from manual import block
from sandbox import run, until

ADDRESS = r"10\.\d+\.\d+\.\d+"


def split(steps: str) -> list[str]:
    return re.split(r"(?m)^\d+\. ", steps)[1:]


def commands_of(step: str) -> str:
    return "\n".join(re.findall(r"(?m)^ {7}(.*)", step))


def commands(steps: str, text: str) -> str:
    """Returns the commands of the printed step that has a text."""
    (step,) = [step for step in split(steps) if text in step]
    return commands_of(step)


class Operator:
    """Works in the directory of a set-up."""

    def __init__(self, folder: Path, hosts: list[Host], balancer: Host | None = None) -> None:
        self.folder, self.balancer = folder, balancer
        self.hosts = {host.address: host for host in hosts}
        # The hosts to which `apply` has sent the operator, in that order.
        self.sent_to: list[Host] = []
        # All that `apply` has printed.
        self.output = ""

    def run(self, script: str) -> str:
        return run("bash", "-ec", script, cwd=self.folder)

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["bash", "-ec", script], cwd=self.folder, capture_output=True, text=True, check=False)

    def refusal(self, script: str) -> str:
        done = self.attempt(script)
        assert done.returncode == 1, done
        return done.stderr

    def problems(self, status: str) -> list[object]:
        """Returns what a command `ringslot status` finds. All hosts share the processors of one machine, which may be busy."""
        found = json.loads(self.attempt(f"{status.strip()} --no-wait --json").stdout)
        return [one for one in found.get("problems", [found]) if one.get("title") != "A core waits for a processor"]

    def apply(self, command: str = "") -> None:
        """Repeats `apply`, and does the steps that it names, until none remains."""

        def obstacle() -> str:
            done = self.attempt(command or block("scaling", "apply"))
            self.output += done.stdout
            print(done.stdout + done.stderr, end="", flush=True)
            # On a busy machine, a sync may outlast the command's patience.
            assert done.returncode in [0, 3] or "Repeat the command when" in done.stderr, done
            if found := re.search(rf"as root on ({ADDRESS}):\n((?: {{4}}.*\n)+)", done.stdout):
                self.sent_to.append(self.hosts[found[1]])
                self.sent_to[-1].run(found[2])
            return done.stdout + done.stderr if done.returncode else ""

        until("no step remains", obstacle)

    def follow(self, command: str) -> str:
        """Runs a command of `init`, and does its steps. Returns their text."""
        steps = self.run(command)
        print(f"$ {command.strip()}\n{steps}", flush=True)
        named: list[Host] = []
        for step in split(steps):
            script = commands_of(step)
            text = re.sub(r"(?m)^ {7}.*", "", step)
            named = [self.hosts[address] for address in re.findall(ADDRESS, text) if address in self.hosts] or named
            if script.startswith("ringslot init apply"):
                apply, _, folder = script.partition("\ncd ")
                self.apply(apply)
                self.folder /= folder
            elif script.startswith("ringslot status"):
                for line in script.splitlines():
                    until("all is well", partial(self.problems, line))
            elif "hosts/HOST" in text:
                for host in named:
                    output = host.run(script, self.folder / "hosts" / host.address)
                    assert "warning" not in output, output
            elif "haproxy" in script:
                assert self.balancer
                self.balancer.run(script, self.folder / "balancer")
            elif found := re.search(r"the folder (backup|mirror) to one", text):
                named[0].run(script, self.folder / found[1])
            else:
                assert not script or "TCP ports" in text, f"no machine for: {step}"
        return steps
