"""Takes one pod through its life, as a kubelet does: init containers, restarts, probes, status and the grace period."""

import os
import re
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path

import volumes
from api import ADDRESS, CORE, PORT, Api, Outdated
from helm import Document
from runtime import Container, Network
from sandbox import WORK

RESTART_DELAY_S = 3
UNITS = {"Mi": 1 << 20, "Gi": 1 << 30}


@dataclass
class Conditions:
    """What a test decides about the world of the pods."""

    # The program of each image that can be pulled.
    images: dict[str, Path]
    # The names of pods whose containers do not start, as in a long back-off or while a volume cannot be attached.
    held: set[str] = field(default_factory=set)
    lost_hosts: set[str] = field(default_factory=set)


@dataclass
class Probe:
    """The results of a probe since its container has started."""

    passes: bool
    due: float = 0
    # How many results in a row have contradicted `passes`.
    streak: int = 0
    output: str = ""


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Pod:
    """A pod that is bound to a host. `live` runs in a thread of its own, and the kubelet renews `document`."""

    def __init__(self, api: Api, conditions: Conditions, document: Document) -> None:
        self.api, self.conditions, self.document = api, conditions, document
        self.name: str = document["metadata"]["name"]
        self.uid: str = document["metadata"]["uid"]
        self.host: str = document["spec"]["nodeName"]
        (self.main,) = document["spec"]["containers"]
        assert "lifecycle" not in self.main and "startupProbe" not in self.main, "the stand-in does not know these"
        self.initializers: list[Document] = list(document["spec"].get("initContainers", []))
        self.network = Network()
        self.running: tuple[Container, subprocess.Popen[bytes]] | None = None
        self.readiness, self.liveness = Probe(False), Probe(True)
        self.state: Document = {"waiting": {"reason": "ContainerCreating"}}
        self.phase, self.starts, self.next_start = "Pending", 0, 0.0
        self.told_to_stop: float | None = None
        self.is_gone = False
        self.started_at = now()
        self.transitions: dict[str, Document] = {}
        self.reported: Document = {}

    @property
    def is_running(self) -> bool:
        return "running" in self.state

    @property
    def is_ready(self) -> bool:
        return self.is_running and self.readiness.passes

    @property
    def is_terminating(self) -> bool:
        return self.is_gone or "deletionTimestamp" in self.document["metadata"]

    def log(self, container: str = "") -> Path:
        return WORK / f"{self.name}{'' if container in ('', self.main['name']) else f'.{container}'}.log"

    def execute(self, *command: str, timeout_s: int = 600) -> tuple[bool, str]:
        if not (running := self.running):
            return False, "the container does not run"
        return running[0].execute(running[1], list(command), timeout_s)

    def send(self, number: signal.Signals) -> None:
        if running := self.running:
            running[1].send_signal(number)

    def live(self) -> None:
        while self.running or not self.is_terminating or self.host in self.conditions.lost_hosts:
            self.report()
            time.sleep(0.2)
            if self.running:
                self.watch(self.running[1])
            elif not self.is_terminating:
                self.start_next()
        self.network.remove()
        shutil.rmtree(WORK / "pods" / self.uid, ignore_errors=True)
        try:
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
            self.api.call("DELETE", f"{CORE}/pods/{self.name}", options)
        except Outdated:
            pass

    def start_next(self) -> None:
        """Starts the first init container that has not succeeded, or else the main one."""
        spec = (self.initializers or [self.main])[0]
        is_kept = self.name in self.conditions.held or self.host in self.conditions.lost_hosts
        if is_kept or self.phase in ("Succeeded", "Failed") or time.monotonic() < self.next_start:
            return
        if spec["image"] not in self.conditions.images:
            self.state = {"waiting": {"reason": "ImagePullBackOff"}}
            return
        try:
            container = self.container(spec)
        except Outdated:
            return
        with self.log(spec["name"]).open("a") as log:
            print(f"==> {now()} {spec['image']} starts at {self.network.ip} on {self.host}", file=log)
        self.running = container, container.start(self.log(spec["name"]))
        if spec is self.main:
            self.readiness, self.liveness = Probe("readinessProbe" not in spec), Probe(True)
            self.phase, self.state, self.starts = "Running", {"running": {"startedAt": now()}}, self.starts + 1

    def container(self, spec: Document) -> Container:
        pod = {**self.document, "status": {"podIP": self.network.ip}}
        environment = {"KUBERNETES_SERVICE_HOST": ADDRESS, "KUBERNETES_SERVICE_PORT": str(PORT)}

        def expand(text: str) -> str:
            return re.sub(r"\$\$|\$\((\w+)\)", lambda one: environment.get(one[1], one[0]) if one[1] else "$", text)

        for variable in spec.get("env", []):
            source = variable.get("valueFrom", {})
            if key := source.get("configMapKeyRef"):
                data = self.api.get(f"{CORE}/configmaps/{key['name']}")["data"]
                if key["key"] in data or not key.get("optional"):
                    environment[variable["name"]] = data[key["key"]]
            elif source:
                environment[variable["name"]] = volumes.field(pod, source["fieldRef"])
            else:
                environment[variable["name"]] = expand(variable.get("value", ""))
        folders = {one["name"]: volumes.prepare(self.api, pod, one) for one in pod["spec"].get("volumes", [])}
        limit = spec["resources"].get("limits", {}).get("memory")
        return Container(
            self.conditions.images[spec["image"]],
            [expand(word) for word in spec["command"] + spec.get("args", [])],
            environment,
            [(folders[one["name"]], one["mountPath"], "readOnly" in one) for one in spec.get("volumeMounts", [])],
            WORK / f"{self.host}.boot_id",
            str(int(limit[:-2]) * UNITS[limit[-2:]]) if limit else "max",
            self.network,
        )

    def watch(self, process: subprocess.Popen[bytes]) -> None:
        if (code := process.poll()) is not None:
            self.note_exit(code)
            return
        grace_s = self.document["spec"]["terminationGracePeriodSeconds"]
        if self.is_terminating:
            self.stop(process, 2 if self.is_gone else self.document["metadata"]["deletionGracePeriodSeconds"])
        elif not self.liveness.passes:
            self.stop(process, self.main["livenessProbe"].get("terminationGracePeriodSeconds", grace_s))
        elif self.is_running:
            self.probe(self.liveness, self.main.get("livenessProbe"))
        if self.is_running:
            self.probe(self.readiness, self.main.get("readinessProbe"))

    def stop(self, process: subprocess.Popen[bytes], grace_s: int) -> None:
        if self.told_to_stop is None:
            self.told_to_stop = time.monotonic()
            process.terminate()
        elif time.monotonic() > self.told_to_stop + grace_s:
            os.killpg(process.pid, signal.SIGKILL)

    def note_exit(self, code: int) -> None:
        self.running, self.told_to_stop = None, None
        if self.initializers and code == 0:
            del self.initializers[0]
        elif self.document["spec"]["restartPolicy"] == "Never":
            self.phase, self.state = "Failed" if code else "Succeeded", {"terminated": {"exitCode": code}}
        else:
            self.state = {"waiting": {"reason": "CrashLoopBackOff"}}
            self.next_start = time.monotonic() + RESTART_DELAY_S

    def probe(self, probe: Probe, spec: Document | None) -> None:
        if not spec or time.monotonic() < probe.due:
            return
        probe.due = time.monotonic() + spec["periodSeconds"]
        passes, probe.output = self.execute(*spec["exec"]["command"], timeout_s=spec["timeoutSeconds"])
        probe.streak = 0 if passes == probe.passes else probe.streak + 1
        if probe.streak >= spec["successThreshold" if passes else "failureThreshold"]:
            probe.passes, probe.streak = passes, 0

    def report(self) -> None:
        facts = {"ContainersReady": self.is_ready, "Ready": self.is_ready, "Initialized": not self.initializers}
        for kind, is_true in {**facts, "PodScheduled": True}.items():
            if self.transitions.get(kind, {}).get("status") != str(is_true):
                self.transitions[kind] = {"type": kind, "status": str(is_true), "lastTransitionTime": now()}
        container = {"name": self.main["name"], "image": self.main["image"], "imageID": "", "state": self.state}
        status = {
            "phase": self.phase,
            "startTime": self.started_at,
            "podIP": self.network.ip,
            "podIPs": [{"ip": self.network.ip}],
            "conditions": list(self.transitions.values()),
            "containerStatuses": [{**container, "ready": self.is_ready, "restartCount": max(self.starts - 1, 0)}],
        }
        if status != self.reported:
            self.reported = status
            try:
                self.api.call(
                    "PATCH", f"{CORE}/pods/{self.name}/status", {"metadata": {"uid": self.uid}, "status": status}
                )
            except Outdated:
                self.is_gone = True
