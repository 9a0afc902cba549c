"""A client of Kubernetes's API server, with an administrator's rights."""

import http.client
import json
import ssl
import threading
import time
from typing import Any

from helm import NAMESPACE, Document
from sandbox import DEADLINE_S, WORK

# The address of the bridge of the pods, in the network namespace of the test.
ADDRESS = "10.0.0.254"
PORT = 6443
TOKEN = "administrator"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
SLICES = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"


class Outdated(Exception):
    """The object is gone, or another one has its name."""


class Api(threading.local):
    """Each thread has a connection of its own."""

    def __init__(self) -> None:
        context = ssl.create_default_context(cafile=WORK / "api-ca.crt")
        self.connection = http.client.HTTPSConnection(ADDRESS, PORT, context=context, timeout=DEADLINE_S)
        self.last_call = time.monotonic()

    def call(self, method: str, path: str, body: Document | None = None) -> Any:
        # The server closes a connection that is idle for 90 seconds.
        if time.monotonic() - self.last_call > 10:
            self.connection.close()
        self.last_call = time.monotonic()
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        self.connection.request(method, path, json.dumps(body) if body else None, headers)
        response = self.connection.getresponse()
        text = response.read().decode()
        if response.status in (404, 409) or (response.status == 422 and "metadata.uid" in text):
            raise Outdated(text)
        assert response.status < 300, f"{method} {path}: {text}"
        return json.loads(text)

    def get(self, path: str) -> Document:
        return dict(self.call("GET", path))

    def items(self, path: str) -> list[Document]:
        return list(self.get(path)["items"])
