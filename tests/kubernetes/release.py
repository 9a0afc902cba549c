"""What a situation acts on: a release of the chart in a Kubernetes of its own, with a client that keeps account."""

import base64
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from api import CORE
from client import TAGS, Client
from control_plane import KUBECTL, start_control_plane
from helm import CHART, HELM, RELEASE, Document, options
from kubelet import Kubelet
from pod import Conditions, Pod
from sandbox import SOURCE, WORK, failure_of, run, until

NAME = f"{RELEASE}-ringslot"
# The last release of Ringslot, whose chart users upgrade from.
RELEASED = os.environ["RINGSLOT_RELEASED"]
# Version 0.6.0, from which the chart refuses to upgrade.
TOO_OLD = "7d93983e2e06e2a1e989cbe24a0d3ad8a30cf3e7"
WAIT = ["--wait", "--timeout=10m"]
# The chart's node timeout. A test that shows that something does not happen waits for some of these.
NODE_TIMEOUT_S = 5


def released_chart(commit: str = RELEASED) -> Path:
    folder, archive = WORK / f"released-{commit}", WORK / "released.tar"
    failure = failure_of("git", "-C", SOURCE, "archive", f"--output={archive}", f"{commit}:deploy/helm/ringslot")
    assert not failure, f"this needs the commit {commit}, so run `git fetch --unshallow` in a clone: {failure}"
    folder.mkdir(exist_ok=True)
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", folder)
    return folder


def kubectl(*arguments: str | Path) -> str:
    print("      $ kubectl", *arguments, flush=True)
    return run(KUBECTL, *arguments)


def delete(*arguments: str) -> None:
    """Runs `kubectl delete`, and waits until those objects are gone.

    kubectl's own wait watches for a name. It never ends if a StatefulSet uses the name again before the watch begins.
    """

    def uids(*objects: str) -> set[str]:
        listed = json.loads(run(KUBECTL, "get", *objects, "--output=json"))
        return {one["metadata"]["uid"] for one in listed.get("items", [listed])}

    doomed = uids(*(one for one in arguments if not one.startswith("--")))
    kubectl("delete", *arguments, "--wait=false")
    until("they are deleted", lambda: doomed & uids("pods,pvc"))


class Release:
    """The images `ringslot:new` and `ringslot:old` can be pulled, and no others."""

    def __init__(self, program: Path) -> None:
        start_control_plane()
        old = Path(os.environ.get("RINGSLOT_OLD_BINARY") or program)
        self.conditions = Conditions({"ringslot:new": program, "ringslot:old": old})
        self.kubelet = Kubelet(self.conditions)
        self.api = self.kubelet.api
        self.client = Client(lambda: self.pods)
        # Another chart shows that a situation fails without this one's care.
        self.chart = Path(os.environ.get("RINGSLOT_CHART") or CHART)

    @property
    def pods(self) -> list[Pod]:
        """The pods of the StatefulSet that have a host, in the order of their numbers."""
        pods = [pod for name, pod in self.kubelet.pods.items() if name.removeprefix(f"{NAME}-").isdigit()]
        return sorted(pods, key=lambda pod: (len(pod.name), pod.name))

    def successor(self, pod: Pod) -> Pod:
        until(f"{pod.name} is replaced", lambda: self.kubelet.pods.get(pod.name, pod) is pod)
        return self.kubelet.pods[pod.name]

    def uids(self) -> set[str]:
        return {pod.uid for pod in self.pods}

    def stateful_set(self) -> Document:
        return self.api.get(f"{CORE.replace('api', 'apis/apps')}/statefulsets/{NAME}")

    def secret(self, key: str, name: str = NAME) -> str:
        return base64.b64decode(self.api.get(f"{CORE}/secrets/{name}")["data"][key]).decode()

    def put_secret(self, name: str, files: dict[str, str]) -> None:
        if failure_of(KUBECTL, "get", "secret", name):
            run(KUBECTL, "create", "secret", "generic", name)
        self.api.call("PATCH", f"{CORE}/secrets/{name}", {"stringData": files})

    def try_helm(self, *arguments: str | Path) -> tuple[bool, str]:
        print("      $ helm", *arguments, flush=True)
        done = subprocess.run([HELM, *arguments], capture_output=True, text=True, check=False)
        return done.returncode == 0, done.stdout + done.stderr

    def helm(self, *arguments: str | Path) -> str:
        has_succeeded, output = self.try_helm(*arguments)
        assert has_succeeded, output
        return output

    def install(self, *values: str, chart: Path | None = None, zones: str = "abc", wait: bool = True) -> str:
        """Installs the chart on a host in each of `zones`, where a space is a host without one. Returns the notes."""
        if not self.api.items("/api/v1/nodes"):
            for number, zone in enumerate(zones):
                self.kubelet.add_host(f"host-{number}", zone.strip())
        notes = self.helm("install", RELEASE, chart or self.chart, *options(["image.tag=new", *values]), *WAIT * wait)
        if not any(value.startswith("existingSecret=") for value in values):
            self.client.logins.append({"password": self.secret("password")})
        if wait:
            self.settle()
        return notes

    def upgrade(self, *values: str, wait: bool = True) -> None:
        self.helm("upgrade", RELEASE, self.chart, "--reuse-values", *options(list(values)), *WAIT * wait)
        if wait:
            self.settle()

    def refusal(self, *values: str) -> str:
        """Returns what helm says to an upgrade that it has to refuse before it changes anything."""
        before = self.helm("history", RELEASE)
        has_succeeded, output = self.try_helm("upgrade", RELEASE, self.chart, "--reuse-values", *options(list(values)))
        assert not has_succeeded and self.helm("history", RELEASE) == before, output
        print(output)
        return output

    def refused_rollback(self, revision: int) -> str:
        """Returns what helm says to a rollback that the hook has to refuse, and follows the steps of the hook."""
        before = self.stateful_set()["metadata"]["generation"]
        has_succeeded, output = self.try_helm("rollback", RELEASE, str(revision), "--timeout=10m")
        assert not has_succeeded and self.stateful_set()["metadata"]["generation"] == before, output
        self.follow_steps(kubectl("logs", f"{NAME}-is-rollback-safe"))
        return output

    def follow_steps(self, text: str) -> None:
        """Runs the kubectl commands of a message as they stand there."""
        commands = [line.strip() for line in text.splitlines() if line.startswith("    ") and "kubectl " in line]
        assert commands, text
        for command in commands:
            print("      $", command, flush=True)
            run("env", f"PATH={KUBECTL.parent}:{os.environ['PATH']}", "sh", "-ec", command)

    def restart(self) -> None:
        kubectl("rollout", "restart", f"statefulset/{NAME}")

    def await_rollout(self, has_lost_all: bool = False) -> None:
        kubectl("rollout", "status", f"statefulset/{NAME}", "--timeout=10m")
        if has_lost_all:
            self.client.forget(TAGS)
        self.settle()

    def await_pods(self, what: str, test: Callable[[Pod], bool], count: int = 6) -> None:
        until(f"{count} pods {what}", lambda: sum(test(pod) for pod in self.pods) != count)

    def await_no_pods(self) -> None:
        until("all pods have stopped", lambda: [pod.name for pod in self.pods])

    def await_not_ready(self, pod: Pod) -> None:
        kubectl("wait", f"pod/{pod.name}", "--for=condition=Ready=false", "--timeout=10m")

    def settle(self) -> None:
        """Waits until all pods are ready and know each other, and checks the account."""
        until("all pods are ready, and see each other and no other node", self.faults)
        self.client.assert_nothing_is_lost()

    def faults(self) -> list[str]:
        pods, wanted = self.pods, self.stateful_set()["spec"]["replicas"]
        faults = [f"{len(pods)} of {wanted} pods"] * (len(pods) != wanted)
        for pod in pods:
            if not pod.is_ready or pod.is_terminating:
                faults.append(f"{pod.name}: {pod.state} {pod.readiness.output}")
                continue
            nodes = self.client.ask(pod, "CLUSTER NODES") or {}
            well = {at.split(":")[0] for at, node in nodes.items() if node["connected"] and "fail" not in node["flags"]}
            if len(nodes) != len(pods) or well != {one.network.ip for one in pods}:
                faults.append(f"{pod.name}: {nodes}")
        return faults

    def replication(self, pod: Pod) -> Document:
        return self.client.ask(pod, "INFO", "replication") or {}

    def shards(self) -> list[list[Pod]]:
        """Returns the pods of each shard, with the primary first."""
        infos = [(pod, self.replication(pod)) for pod in self.pods if pod.is_running]
        return [
            [primary, *(pod for pod, other in infos if other.get("master_host") == primary.network.ip)]
            for primary, info in infos
            if info.get("role") == "master"
        ]

    def partner(self, pod: Pod) -> Pod:
        """Returns the other pod of a shard of two."""
        found: list[Pod] = []

        def obstacle() -> bool:
            found[:] = [one for shard in self.shards() if pod in shard for one in shard if one is not pod]
            return len(found) != 1

        until(f"{pod.name} has one partner", obstacle)
        return found[0]

    def promote(self, pod: Pod) -> None:
        if self.replication(pod).get("role") != "master":
            self.client.ask(pod, "CLUSTER", "FAILOVER")
        until(f"{pod.name} is a primary", lambda: not any(shard[0] is pod and shard[1:] for shard in self.shards()))

    def await_replicas(self) -> None:
        """Waits until the replicas have all writes, so that a crash may lose none. The client has to be paused."""

        def behind() -> list[str]:
            offsets = [{self.replication(pod).get("master_repl_offset") for pod in shard} for shard in self.shards()]
            return [str(one) for one in offsets if len(one) > 1]

        until("the replicas have all writes", behind)

    def crash(self, *pods: Pod) -> None:
        """Kills the containers of pods, and keeps them from starting until `conditions.held` is cleared."""
        with self.client.pause:
            self.await_replicas()
            for pod in pods:
                self.conditions.held.add(pod.name)
                pod.send(signal.SIGKILL)
            until("the containers have ended", lambda: [pod.name for pod in pods if pod.is_running])

    def let_time_pass(self, node_timeouts: int) -> None:
        """Gives a wrong step the time to happen. On a slow machine this may miss one, but it fails no right one."""
        time.sleep(node_timeouts * NODE_TIMEOUT_S)
