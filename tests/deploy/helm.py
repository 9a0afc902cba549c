"""Runs helm: renders the chart, and reads YAML."""

import json
import os
import tempfile
from pathlib import Path
from typing import Any

from sandbox import SOURCE, WORK, run

CHART = SOURCE / "deploy/helm/ringslot"
HELM = Path(os.environ["RINGSLOT_PEERS"]) / "helm/bin/helm"
RELEASE = "shop"
NAMESPACE = "test"

Document = dict[str, Any]


def read_yaml(text: str) -> list[Document]:
    """Returns the documents of a text. Python has no YAML of its own, so a chart of one line turns them into JSON."""
    chart = Path(tempfile.mkdtemp(dir=WORK))
    (chart / "templates").mkdir()
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: json, version: 1.0.0}")
    (chart / "input").write_text(text)
    (chart / "templates/output.yaml").write_text(
        '{{ range splitList "\\n---\\n" (.Files.Get "input") }}\n---\n{{ dict "is" (fromYaml .) | toJson }}{{ end }}'
    )
    return [json.loads(line)["is"] for line in run(HELM, "template", chart).splitlines() if line.startswith("{")]


def options(values: list[str]) -> list[str]:
    """Returns the options of helm that set these values, each as `name=value` or as a whole option."""
    return [value if value.startswith("--") else f"--set={value}" for value in values]


def render(values: list[str], chart: Path = CHART, kubernetes: str = "1.35.0") -> dict[tuple[str, str], Document]:
    """Returns the objects of the chart by their kinds and names."""
    text = run(
        HELM, "template", RELEASE, chart, "--namespace", NAMESPACE, "--kube-version", kubernetes, *options(values)
    )
    return {(one["kind"], one["metadata"]["name"]): one for one in read_yaml(text)}
