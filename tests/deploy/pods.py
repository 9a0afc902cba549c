"""Runs the pods of a rendered StatefulSet, as Kubernetes would.

Each pod has a network namespace on one bridge, and a root directory of its own with the volumes of its container. Its
/etc/hosts stands for the DNS of the headless service. It gets a new address at each start, and no io_uring.
"""

import base64
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from helm import NAMESPACE, Document
from sandbox import DEADLINE_S, WORK, failure_of, run, start

FILTERED = [sys.executable, str(Path(__file__).with_name("seccomp.py")), "no-uring"]
# The folders of the machine that stand for the image. They are mounted only where a pod sees them.
IMAGE = ["usr", "bin", "sbin", "lib", "lib64", "proc", "sys", "dev"]
ZONE = "metadata.labels['topology.kubernetes.io/zone']"


class Pod:
    """A pod of the StatefulSet, running or not."""

    def __init__(self, name: str, zone: str) -> None:
        self.name = name
        self.zone = zone
        self.root = WORK / self.name
        self.ip = ""
        self.process: subprocess.Popen[bytes] | None = None


class StatefulSet:
    """The pods, their network and their names."""

    def __init__(self, objects: dict[tuple[str, str], Document], program: Path, zones: list[str]) -> None:
        (self.document,) = [one for (kind, _), one in objects.items() if kind == "StatefulSet"]
        self.objects, self.program, self.starts = objects, program, 0
        self.spec = self.document["spec"]
        (self.container,) = self.spec["template"]["spec"]["containers"]
        name = self.document["metadata"]["name"]
        self.pods = [Pod(f"{name}-{number}", zones[number % len(zones)]) for number in range(self.spec["replicas"])]
        service = objects["Service", self.spec["serviceName"]]["spec"]
        assert service["clusterIP"] == "None" and service["publishNotReadyAddresses"]
        run("ip", "link", "add", "pods", "up", "type", "bridge")
        run("ip", "address", "add", "10.0.0.254/24", "dev", "pods")
        for pod in self.pods:
            self.make_root(pod)

    def make_root(self, pod: Pod) -> None:
        for folder in [*IMAGE, "etc", "image"]:
            (pod.root / folder).mkdir(parents=True)
        (pod.root / "image/ringslot").touch()
        (pod.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        (pod.root / "etc/host.conf").write_text("multi on\n")
        volumes = {volume["name"]: volume for volume in self.spec["template"]["spec"]["volumes"]}
        for mount in self.container["volumeMounts"]:
            folder = pod.root / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True)
            for name, contents in self.files_of(volumes.get(mount["name"], {})).items():
                (folder / name).write_bytes(contents)

    def files_of(self, volume: Document) -> dict[str, bytes]:
        if "configMap" in volume:
            data = self.objects["ConfigMap", volume["configMap"]["name"]]["data"]
            return {name: text.encode() for name, text in data.items()}
        if "secret" in volume:
            data = self.objects["Secret", volume["secret"]["secretName"]]["data"]
            return {name: base64.b64decode(text) for name, text in data.items()}
        return {}

    def publish_names(self) -> None:
        service = f"{self.spec['serviceName']}.{NAMESPACE}.svc.cluster.local"
        lines = [f"{pod.ip} {name}\n" for pod in self.pods if pod.ip for name in [f"{pod.name}.{service}", service]]
        for pod in self.pods:
            (pod.root / "etc/hosts.new").write_text("".join(lines))
            (pod.root / "etc/hosts.new").replace(pod.root / "etc/hosts")

    def command_line(self, pod: Pod) -> list[str]:
        fields = {"status.podIP": pod.ip, "metadata.name": pod.name, ZONE: pod.zone}
        values = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in self.container["env"]}
        words = self.container["command"] + self.container["args"]
        return [re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], word) for word in words]

    def start(self, pod: Pod) -> None:
        """Starts a pod. As with a real DNS, its name comes after its process."""
        self.starts += 1
        pod.ip, link = f"10.0.0.{self.starts}", f"pod{self.starts}"
        run("ip", "netns", "add", pod.name)
        run("ip", "link", "add", link, "up", "master", "pods", "type", "veth", "peer", "eth0", "netns", pod.name)
        for setting in ["link set lo up", "link set eth0 up", f"address add {pod.ip}/24 dev eth0"]:
            run("ip", "-netns", pod.name, *setting.split())
        steps = [f"mount --rbind /{folder}/ {folder}" for folder in IMAGE if os.path.exists(f"/{folder}")]
        steps.append(f"mount --bind {shlex.quote(str(self.program))} image/ringslot")
        name, *arguments = self.command_line(pod)
        steps.append(f"exec {shlex.join([*FILTERED, '--root', str(pod.root), f'/image/{name}', *arguments])}")
        network = ["nsenter", f"--net=/run/netns/{pod.name}"]
        pod.process = start(pod.name, *network, "unshare", "--mount", "sh", "-ec", "\n".join(steps), cwd=pod.root)
        self.publish_names()

    def delete(self, pods: list[Pod], how: signal.Signals) -> None:
        """Ends pods at the same time, and takes their addresses away. Their volumes stay."""
        processes = [pod.process for pod in pods if pod.process]
        for process in processes:
            process.send_signal(how)
        for process in processes:
            assert process.wait(DEADLINE_S) == (0 if how == signal.SIGTERM else -how)
        for pod in pods:
            run("ip", "-netns", pod.name, "link", "delete", "eth0")
            run("ip", "netns", "delete", pod.name)
            pod.ip, pod.process = "", None
        self.publish_names()

    def replace_volume(self, pod: Pod) -> None:
        shutil.rmtree(pod.root / "data")
        (pod.root / "data").mkdir()

    def probe(self, pod: Pod, kind: str) -> str:
        """Runs a probe in a pod. Returns what it says if it fails."""
        assert pod.process and pod.process.poll() is None, f"{pod.name} has ended"
        name, *arguments = self.container[kind]["exec"]["command"]
        return failure_of("nsenter", f"--target={pod.process.pid}", "--net", "--root", f"/image/{name}", *arguments)
