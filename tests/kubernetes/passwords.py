"""Changes of passwords, secrets and TLS."""

import base64
import os
import ssl
import urllib.request

from api import CORE
from control_plane import make_certificate
from helm import NAMESPACE, Document
from pod import Pod
from release import NAME, Release, kubectl
from sandbox import WORK

RIGHTS = "+psync +replconf +ping +cluster|failover +cluster|nodes +cluster|syncslots +cluster|migrateslots"


def assert_replaced(release: Release, old: Document, new: Document) -> None:
    for pod in release.pods:
        assert release.client.accepts(pod, new) and not release.client.accepts(pod, old), pod.name


def changed_password(release: Release) -> None:
    """An upgrade restarts the pods if the password or the users have changed, and only then."""
    release.put_secret("users", {"users.conf": "user shop on >first ~* +@all\n"})
    release.install("auth.usersSecret=users")
    before, drawn = release.uids(), release.secret("secret.conf")
    release.upgrade()
    assert (release.uids(), release.secret("secret.conf")) == (before, drawn)
    release.client.logins.append({"password": "other"})
    release.upgrade("auth.password=other")
    assert_replaced(release, *release.client.logins)
    release.put_secret("users", {"users.conf": "user shop on >second ~* +@all\n"})
    release.upgrade()
    assert_replaced(release, {"username": "shop", "password": "first"}, {"username": "shop", "password": "second"})


def changed_node_secrets(release: Release) -> None:
    """A change in one step is refused, and the three steps of the refusal work."""

    def put(secrets: list[str], passwords: list[str]) -> None:
        lines = [f"{name} {one * 32}" for name, one in zip(["cluster-secret", "cluster-secret-also"], secrets)]
        lines += [f"user ringslot-node on {' '.join(f'>{one}' for one in passwords)} {RIGHTS}", "requirepass shop"]
        lines += ["masteruser ringslot-node", f"masterauth {passwords[0]}", ""]
        release.put_secret("own", {"secret.conf": "\n".join(lines)})

    put(["a"], ["old"])
    release.client.logins.append({"password": "shop"})
    release.install("existingSecret=own", "minReadySeconds=2")
    assert "cluster-secret-also NEW" in release.refusal("existingSecret=")
    release.restart()
    release.await_rollout()
    put(["b"], ["old"])
    assert "cluster-secret-also NEW" in (refusal := release.refusal()) and "masterauth" not in refusal
    put(["a"], ["new", "old"])
    assert "masterauth NEW" in (refusal := release.refusal()) and "cluster-secret" not in refusal
    for secrets, passwords in [(["a", "b"], ["old", "new"]), (["b", "a"], ["new", "old"]), (["b"], ["new"])]:
        before = release.uids()
        put(secrets, passwords)
        release.upgrade()
        assert not before & release.uids()


def add_service_monitors() -> None:
    """Lets the API server take the objects of the Prometheus Operator."""
    (WORK / "monitors.yaml").write_text("""
        apiVersion: apiextensions.k8s.io/v1
        kind: CustomResourceDefinition
        metadata: {name: servicemonitors.monitoring.coreos.com}
        spec:
          group: monitoring.coreos.com
          scope: Namespaced
          names: {kind: ServiceMonitor, plural: servicemonitors}
          versions:
            - name: v1
              served: true
              storage: true
              schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    """)
    kubectl("create", "--filename", WORK / "monitors.yaml")
    kubectl("wait", "--for=condition=Established", "--timeout=10m", "--filename", WORK / "monitors.yaml")


def scrape(release: Release, pod: Pod) -> str:
    """Returns the metrics of a pod, which it finds and asks as the ServiceMonitor tells Prometheus to."""

    def read(reference: Document) -> str:
        return release.secret(reference["key"], reference["name"])

    monitor = release.api.get(f"/apis/monitoring.coreos.com/v1/namespaces/{NAMESPACE}/servicemonitors/{NAME}")["spec"]
    (endpoint,), wanted = monitor["endpoints"], monitor["selector"]["matchLabels"].items()
    services = [one for one in release.api.items(f"{CORE}/services") if wanted <= one["metadata"]["labels"].items()]
    (target,) = (
        port["targetPort"] for one in services for port in one["spec"]["ports"] if port["name"] == endpoint["port"]
    )
    (number,) = (port["containerPort"] for port in pod.main["ports"] if port["name"] == target)
    context = None
    if tls := endpoint.get("tlsConfig"):
        context = ssl.create_default_context(cadata=read(tls["ca"]["secret"]))
        context.check_hostname = False
        (WORK / "prometheus.pem").write_text(read(tls["keySecret"]) + read(tls["cert"]["secret"]))
        context.load_cert_chain(WORK / "prometheus.pem")
    login = ":".join(read(endpoint["basicAuth"][part]) for part in ["username", "password"])
    request = urllib.request.Request(f"{endpoint.get('scheme', 'http')}://{pod.network.ip}:{number}/metrics")
    request.add_header("Authorization", f"Basic {base64.b64encode(login.encode()).decode()}")
    with urllib.request.urlopen(request, context=context) as response:
        return str(response.read().decode())


def tls_switched_on(release: Release) -> None:
    """No rollout can do that. The steps of the refusal keep the data. Prometheus can scrape before and after."""
    add_service_monitors()
    release.install("serviceMonitor.enabled=true")
    assert all("_cluster_state 1" in scrape(release, pod) for pod in release.pods)
    make_certificate("node", f"DNS:{NAME},DNS:*.{NAME}-nodes.{NAMESPACE}.svc.cluster.local")
    files = {"ca.crt": WORK / "node-ca.crt", "tls.crt": WORK / "node.crt", "tls.key": WORK / "node.key"}
    release.put_secret("certificates", {name: path.read_text() for name, path in files.items()})
    release.follow_steps(release.refusal("tls.secret=certificates"))
    # redis-py would read all CAs of the machine for each connection.
    os.environ["SSL_CERT_FILE"] = str(files["ca.crt"])
    tls = {"ssl": True, "ssl_check_hostname": False, "ssl_certfile": files["tls.crt"], "ssl_keyfile": files["tls.key"]}
    release.client.logins = [{**release.client.logins[0], **tls}]
    release.upgrade("tls.secret=certificates")
    assert all("_cluster_state 1" in scrape(release, pod) for pod in release.pods)
    assert "it has TLS off" in release.refused_rollback(1)
    release.restart()
    release.await_rollout()
