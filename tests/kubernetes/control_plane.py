"""Starts Kubernetes's own etcd, API server, controllers and scheduler."""

import json
import os
from pathlib import Path

from api import ADDRESS, PORT, TOKEN
from helm import NAMESPACE
from sandbox import WORK, failure_of, run, start, until

PEERS = Path(os.environ["RINGSLOT_PEERS"])
PROGRAMS = PEERS / "kubernetes/bin"
KUBECTL = PEERS / "kubectl/bin/kubectl"
CONTROLLERS = (
    "statefulset,disruption,garbagecollector,serviceaccount,pvc-protection,persistentvolume-binder,endpointslice,"
    "root-ca-cert-publisher"
)


def make_certificate(name: str, names: str) -> None:
    """Writes NAME.crt with NAME.key, and NAME-ca.crt, which has signed it."""
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    ca, ca_key = f"{name}-ca.crt", f"{name}-ca.key"
    run(*new, "-subj", "/CN=ca", "-addext", "keyUsage=keyCertSign", "-keyout", ca_key, "-out", ca, cwd=WORK)
    signed = ["-CA", ca, "-CAkey", ca_key, "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName={names}"]
    run(*new, "-subj", f"/CN={name}", *signed, "-keyout", f"{name}.key", "-out", f"{name}.crt", cwd=WORK)


def write_kubeconfig() -> Path:
    """Makes this control plane the only one that helm and kubectl know."""
    server = {"server": f"https://{ADDRESS}:{PORT}", "certificate-authority": str(WORK / "api-ca.crt")}
    contents = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "test", "user": {"token": TOKEN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
        "current-context": "test",
    }
    path = WORK / "kubeconfig"
    path.touch(0o600)
    path.write_text(json.dumps(contents))
    for name in list(os.environ):
        if name.upper().startswith(("HELM_", "KUBE", "XDG_")) or name.upper().endswith("_PROXY"):
            del os.environ[name]
    os.environ.update(HOME=str(WORK), KUBECONFIG=str(path))
    return path


def start_control_plane() -> None:
    run("ip", "link", "add", "pods", "up", "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", f"{ADDRESS}/16", "dev", "pods")
    make_certificate("api", f"IP:{ADDRESS}")
    run("openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", WORK / "accounts.key")
    (WORK / "tokens.csv").write_text(f"{TOKEN},admin,admin,system:masters\n")
    kubeconfig = write_kubeconfig()
    # These logs are long, so they are in a folder that a failed test does not print.
    (WORK / "plane").mkdir()
    start("plane/etcd", PEERS / "etcd/bin/etcd", "--data-dir=etcd", "--listen-client-urls=http://127.0.0.1:2379",
          "--advertise-client-urls=http://127.0.0.1:2379", "--listen-peer-urls=http://127.0.0.1:2380")  # fmt: skip
    server = start(
        "plane/api",
        PROGRAMS / "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--bind-address={ADDRESS}",
        f"--advertise-address={ADDRESS}",
        f"--secure-port={PORT}",
        "--tls-cert-file=api.crt",
        "--tls-private-key-file=api.key",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-account-key-file=accounts.key",
        "--service-account-signing-key-file=accounts.key",
        "--service-cluster-ip-range=10.96.0.0/24",
        # No controller would take the taint of a new host away.
        "--disable-admission-plugins=TaintNodesByCondition",
    )

    def obstacle() -> str:
        assert server.poll() is None, (WORK / "plane/api.log").read_text()[-3000:]
        return failure_of(KUBECTL, "get", "--raw=/readyz")

    until("the API server is ready", obstacle)
    common = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0"]
    own = [f"--controllers={CONTROLLERS}", "--root-ca-file=api-ca.crt", "--pvclaimbinder-sync-period=1s"]
    start("plane/controllers", PROGRAMS / "kube-controller-manager", *common, *own)
    # The scheduler may miss that a claim was bound. By default it looks at that pod again after five minutes.
    start("plane/scheduler", PROGRAMS / "kube-scheduler", *common, "--pod-max-in-unschedulable-pods-duration=1s")
    run(KUBECTL, "create", "namespace", NAMESPACE)
    run(KUBECTL, "label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    until("the controllers run", lambda: failure_of(KUBECTL, "get", "serviceaccount/default"))
