"""Values that shape the pods."""

from collections import Counter

from api import CORE
from release import Release


def pod_settings(release: Release) -> None:
    """The API server and the scheduler take the values for pods, and a node takes its part of the memory limit."""
    spread = ["maxSkew=1", "topologyKey=topology.kubernetes.io/zone", "whenUnsatisfiable=DoNotSchedule"]
    notes = release.install(
        *(f"topologySpreadConstraints[0].{one}" for one in spread),
        "podLabels.team=shop",
        "podSecurityContext.runAsUser=1000",
        "podSecurityContext.fsGroup=",
        "securityContext.runAsGroup=1000",
        "resources.limits.memory=1Gi",
        "maxmemoryPercent=75",
        "zoneLookup=false",
        zones="aaaaab",
    )
    assert "WARNING: zoneLookup is off" in notes
    assert [account["metadata"]["name"] for account in release.api.items(f"{CORE}/serviceaccounts")] == ["default"]
    assert Counter(pod.host for pod in release.pods)["host-5"] == 3
    before = release.uids()
    release.upgrade()
    assert release.uids() == before
    for pod in release.pods:
        context = pod.document["spec"]["securityContext"]
        assert (context["runAsUser"], context["runAsNonRoot"], context.get("fsGroup")) == (1000, True, None)
        assert (
            pod.main["securityContext"]["runAsGroup"] == 1000 and pod.document["metadata"]["labels"]["team"] == "shop"
        )
        assert release.client.ask(pod, "INFO")["maxmemory"] == 768 << 20
