"""Takes the pods of the chart through their life, while a client writes. No command for an operator is sent.

The pods form a cluster, are all killed and get new addresses, a primary loses its disk, and all are restarted one by one.
After each step, every key that WAIT has confirmed has to be there. With `--tls`, the pods have TLS, users and zones.
"""

import base64
import itertools
import os
import signal
import ssl
import sys
import threading
import time
import urllib.request
from pathlib import Path
from typing import Any

import redis
from helm import Document, render
from pods import Pod, StatefulSet
from redis.backoff import NoBackoff
from redis.retry import Retry
from sandbox import WORK, main, run, until

# One hash tag for each third of the slots.
TAGS = "bca"


class Client:
    """Writes keys to all shards, and remembers those that a replica has confirmed."""

    def __init__(self, pods: list[Pod], login: dict[str, Any]) -> None:
        self.pods, self.login = pods, login
        self.confirmed: dict[str, list[str]] = {tag: [] for tag in TAGS}
        self.numbers = itertools.count()

    def connect(self, pod: Pod) -> redis.Redis:
        # After a silent reconnection, WAIT would not be about the write before it.
        once = Retry(NoBackoff(), 0)
        return redis.Redis(pod.ip, socket_timeout=5, socket_connect_timeout=1, retry=once, **self.login)

    def ask(self, pod: Pod, *command: str) -> Any:
        with self.connect(pod) as connection:
            return connection.execute_command(*command)

    def write_forever(self, tag: str) -> None:
        for pod in itertools.cycle(self.pods):
            time.sleep(0.05)
            try:
                with self.connect(pod) as connection:
                    while pod.ip:
                        key = f"{{{tag}}}{next(self.numbers)}"
                        if connection.pipeline(transaction=False).set(key, key).wait(1, 500).execute() == [True, 1]:
                            self.confirmed[tag].append(key)
                        time.sleep(0.01)
            except (redis.RedisError, OSError):
                continue

    def read(self, keys: list[str]) -> list[bytes | None]:
        """Returns the values of keys of one slot, or an empty list if no pod serves it."""
        for pod in self.pods:
            try:
                return list(self.ask(pod, "MGET", *keys))
            except redis.RedisError:
                continue
        return []

    def assert_nothing_is_lost(self) -> None:
        before = {tag: len(keys) for tag, keys in self.confirmed.items()}
        until("all shards take writes", lambda: [tag for tag in TAGS if len(self.confirmed[tag]) < before[tag] + 10])
        for tag in TAGS:
            keys = list(self.confirmed[tag])
            lost = [key for key, value in zip(keys, self.read(keys), strict=True) if value != key.encode()]
            assert not lost, f"{len(lost)} of {len(keys)} keys are lost: {lost[:20]}"

    def layout_faults(self) -> list[str]:
        """Returns the views of those pods that do not see three shards of two healthy nodes at the pods' addresses."""
        addresses = sorted(f"{pod.ip}:6379" for pod in self.pods)
        faults = []
        for pod in self.pods:
            nodes = self.ask(pod, "CLUSTER NODES")
            primaries = sorted(node["node_id"] for node in nodes.values() if node["slots"])
            followed = sorted(node["master_id"] for node in nodes.values() if not node["slots"])
            is_healthy = all(node["connected"] and "fail" not in node["flags"] for node in nodes.values())
            if sorted(nodes) != addresses or len(primaries) != 3 or followed != primaries or not is_healthy:
                faults.append(f"{pod.name}: {nodes}")
        return faults

    def primary_of(self, pod: Pod) -> Pod | None:
        info = self.ask(pod, "INFO", "replication")
        return next((other for other in self.pods if other.ip == info.get("master_host")), None)


def secret(files: dict[str, bytes]) -> Document:
    return {"data": {name: base64.b64encode(contents).decode() for name, contents in files.items()}}


def install_with_tls() -> tuple[dict[tuple[str, str], Document], dict[str, Any]]:
    new = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes"]
    run(*new, "-subj", "/CN=ca", "-addext", "keyUsage=keyCertSign", "-keyout", "ca.key", "-out", "ca.crt", cwd=WORK)
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    run(*new, "-subj", "/CN=node", *signed, "-keyout", "tls.key", "-out", "tls.crt", cwd=WORK)
    objects = render(["tls.secret=certificates", "auth.usersSecret=users", "serviceMonitor.enabled=true"])
    objects["Secret", "users"] = secret({"users.conf": b"user shop on >secret ~* +@all\n"})
    objects["Secret", "certificates"] = secret(
        {one: (WORK / one).read_bytes() for one in ["ca.crt", "tls.crt", "tls.key"]}
    )
    # redis-py would read all CAs of the machine for each connection, which takes longer than the rest of the test.
    os.environ["SSL_CERT_FILE"] = str(WORK / "ca.crt")
    files = {"ssl_ca_certs": WORK / "ca.crt", "ssl_certfile": WORK / "tls.crt", "ssl_keyfile": WORK / "tls.key"}
    return objects, {"username": "shop", "password": "secret", "ssl": True, "ssl_check_hostname": False, **files}


def install() -> tuple[dict[tuple[str, str], Document], dict[str, Any]]:
    objects = render(["serviceMonitor.enabled=true"])
    return objects, {"password": base64.b64decode(objects["Secret", "shop-ringslot"]["data"]["password"])}


def scrape(objects: dict[tuple[str, str], Document], pod: Pod) -> str:
    """Returns the metrics of a pod, which it finds and asks as the ServiceMonitor tells Prometheus to."""

    def read(reference: Document) -> str:
        return base64.b64decode(objects["Secret", reference["name"]]["data"][reference["key"]]).decode()

    monitor = objects["ServiceMonitor", "shop-ringslot"]["spec"]
    (endpoint,), wanted = monitor["endpoints"], monitor["selector"]["matchLabels"].items()
    services = [one for (kind, _), one in objects.items() if kind == "Service"]
    ports = [port for one in services if wanted <= one["metadata"]["labels"].items() for port in one["spec"]["ports"]]
    (target,) = (port["targetPort"] for port in ports if port["name"] == endpoint["port"])
    (container,) = objects["StatefulSet", "shop-ringslot"]["spec"]["template"]["spec"]["containers"]
    (number,) = (port["containerPort"] for port in container["ports"] if port["name"] == target)
    context = None
    if tls := endpoint.get("tlsConfig"):
        context = ssl.create_default_context(cadata=read(tls["ca"]["secret"]))
        context.check_hostname = False
        (WORK / "prometheus.pem").write_text(read(tls["keySecret"]) + read(tls["cert"]["secret"]))
        context.load_cert_chain(WORK / "prometheus.pem")
    login = ":".join(read(endpoint["basicAuth"][part]) for part in ["username", "password"])
    request = urllib.request.Request(f"{endpoint.get('scheme', 'http')}://{pod.ip}:{number}/metrics")
    request.add_header("Authorization", f"Basic {base64.b64encode(login.encode()).decode()}")
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with direct.open(request) as response:
        return str(response.read().decode())


def test(program: Path) -> None:
    objects, login = install_with_tls() if "--tls" in sys.argv else install()
    zones = ["a", "b", "c"] if "--tls" in sys.argv else [""]
    cluster = StatefulSet(objects, program, zones)
    pods = cluster.pods
    client = Client(pods, login)

    def await_ready(what: str, awaited: list[Pod]) -> None:
        until(what, lambda: [(pod.name, why) for pod in awaited if (why := cluster.probe(pod, "readinessProbe"))])

    def settle(what: str) -> None:
        await_ready(f"all pods are ready {what}", pods)
        until("all pods see the same six nodes", client.layout_faults)
        assert not any(cluster.probe(pod, "livenessProbe") for pod in pods)
        client.assert_nothing_is_lost()

    for pod in pods:
        cluster.start(pod)
    for tag in TAGS:
        threading.Thread(target=client.write_forever, args=[tag], daemon=True).start()
    settle("after the installation")
    assert client.ask(pods[0], "INFO")["multiplexing_api"] == "epoll"
    until("all pods are scraped", lambda: [pod.name for pod in pods if "_cluster_state 1" not in scrape(objects, pod)])
    stranger = Client(pods, {**login, "username": None, "password": None})
    assert not stranger.read(client.confirmed[TAGS[0]][:1]), "a client without a password is refused"
    assert not any(pod.zone and primary.zone == pod.zone for pod in pods if (primary := client.primary_of(pod)))

    cluster.delete(pods, signal.SIGKILL)
    for pod in pods:
        cluster.start(pod)
    settle("at new addresses")

    unlucky = next(pod for pod in pods if not client.primary_of(pod))
    cluster.delete([unlucky], signal.SIGKILL)
    cluster.replace_volume(unlucky)
    cluster.start(unlucky)
    settle("after a primary has lost its disk")

    # This does not wait for minReadySeconds, and so is harder than a real upgrade.
    for pod in reversed(pods):
        heirs = [other for other in pods if client.primary_of(other) is pod]
        cluster.delete([pod], signal.SIGTERM)
        assert all(client.ask(heir, "INFO")["role"] == "master" for heir in heirs), f"{pod.name} has not handed over"
        cluster.start(pod)
        await_ready(f"{pod.name} is ready again", [pod])
        # A primary hands over only to a replica whose new address it knows.
        until("all pods see the same six nodes", client.layout_faults)
    settle("after the rolling upgrade")
    print(f"{sum(map(len, client.confirmed.values()))} confirmed keys are there")


if __name__ == "__main__":
    main(test)
