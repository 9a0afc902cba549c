"""Values that shape the pods."""

from collections import Counter

from api import CORE
from helm import NAMESPACE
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


def backups_switched_on(release: Release) -> None:
    """The API server takes the CronJob, and the pods get its user. No job runs here: tests/deploy/backups.py runs its command."""
    release.install("oneAddress=true", "minReadySeconds=1")
    release.upgrade("backup.to=s3://backups", "backup.secret=bucket")
    (job,) = release.api.items(f"/apis/batch/v1/namespaces/{NAMESPACE}/cronjobs")
    assert job["spec"]["schedule"] == "15 3 * * *"
    login = {"username": release.secret("backup-user"), "password": release.secret("backup-password")}
    assert all(release.client.accepts(pod, login) for pod in release.pods)
    before = release.uids()
    release.upgrade("backup.keep=3")
    assert release.uids() == before
