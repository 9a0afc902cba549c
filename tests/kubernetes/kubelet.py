"""Stands in for the kubelets of all hosts: registers the hosts, gives each of their pods a thread, and serves logs."""

import http.server
import signal
import ssl
import threading
import time
import uuid

import runtime
import volumes
from api import ADDRESS, CORE, SLICES, Api
from pod import Conditions, Pod
from sandbox import WORK

PORT = 10250


class Kubelet:
    """`pods` has the pods that are bound to a host, by their names."""

    def __init__(self, conditions: Conditions) -> None:
        self.api, self.conditions = Api(), conditions
        self.pods: dict[str, Pod] = {}
        runtime.make_root()
        volumes.add_storage_classes(self.api)
        threading.Thread(target=self.follow, daemon=True).start()
        threading.Thread(target=self.serve_logs, daemon=True).start()

    def add_host(self, name: str, zone: str) -> None:
        (WORK / f"{name}.boot_id").write_text(f"{uuid.uuid4()}\n")
        labels = {"kubernetes.io/hostname": name} | ({"topology.kubernetes.io/zone": zone} if zone else {})
        status = {
            "capacity": {"cpu": "8", "memory": "32Gi", "pods": "100"},
            "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": ADDRESS}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": PORT}},
        }
        self.api.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})

    def lose_host(self, name: str) -> None:
        """Its pods fall silent, and stay in the API server as pods that are not ready."""
        self.conditions.lost_hosts.add(name)
        for pod in self.pods.values():
            if pod.host == name:
                pod.network.unplug()
                pod.send(signal.SIGKILL)

    def follow(self) -> None:
        while True:
            volumes.provision(self.api)
            runtime.publish_names(self.api.items(SLICES))
            known, pods = {pod.uid: pod for pod in self.pods.values()}, {}
            for document in self.api.items(f"{CORE}/pods?fieldSelector=spec.nodeName!="):
                if not (pod := known.pop(document["metadata"]["uid"], None)):
                    pod = Pod(self.api, self.conditions, document)
                    threading.Thread(target=pod.live, daemon=True).start()
                pod.document, pods[pod.name] = document, pod
            for pod in known.values():
                pod.is_gone = True
            self.pods = pods
            time.sleep(0.5)

    def serve_logs(self) -> None:
        kubelet = self

        class Logs(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                *_, pod, container = self.path.split("?")[0].split("/")
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(kubelet.pods[pod].log(container).read_bytes())

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(WORK / "api.crt", WORK / "api.key")
        server = http.server.HTTPServer((ADDRESS, PORT), Logs)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.serve_forever()
