"""Helm's ordinary moves: each works, or is refused beforehand with steps that work."""

from api import CORE
from client import TAGS
from helm import RELEASE, options
from release import NAME, TOO_OLD, WAIT, Release, delete, kubectl, released_chart
from sandbox import until


def from_released_chart(release: Release) -> None:
    """A plain upgrade from the last release. It can be rolled back."""
    release.install("image.tag=old", chart=released_chart())
    before = release.uids()
    release.helm("upgrade", RELEASE, release.chart, "--set=image.tag=new", *WAIT)
    release.settle()
    assert not before & release.uids()
    for name, value in [("sync-commit", "no"), ("appendfsync", "everysec")]:
        assert release.client.ask(release.pods[0], "CONFIG GET", name) == {name: value}, "the release keeps its rules"
    release.helm("rollback", RELEASE, "1", *WAIT)
    release.settle()


def old_image_with_new_chart(release: Release) -> None:
    """The values of the last release lack all newer keys, and its image all newer directives and commands."""
    kubectl("patch", "serviceaccount/default", "--patch", '{"imagePullSecrets": [{"name": "registry"}]}')
    release.install("image.tag=old", chart=released_chart())
    release.upgrade()
    assert all(pod.document["spec"]["imagePullSecrets"] == [{"name": "registry"}] for pod in release.pods)


def grow(release: Release, shards: int) -> None:
    """Raises the number of shards, and waits until each has its part of the slots."""
    release.upgrade(f"shards={shards}")

    def sizes_if_uneven() -> object:
        sizes: dict[bytes, int] = {}
        for first, last, (_, _, node, *_), *_ in release.client.ask(release.pods[0], "CLUSTER", "SLOTS") or []:
            sizes[node] = sizes.get(node, 0) + last - first + 1
        return [sizes] * (len(sizes) != shards or min(sizes.values()) < 16384 // shards)

    until("all shards have their slots", sizes_if_uneven)


def rollback_after_growth(release: Release) -> None:
    """The rollback would delete a whole shard. One that deletes no pod is allowed."""
    release.install()
    before = release.uids()
    grow(release, 4)
    assert before < release.uids(), "growing restarts no pod"
    assert "by one in each upgrade" in release.refusal("shards=3", "pods=6")
    assert "Copy it to another name" in release.refusal(f"existingSecret={NAME}")
    assert "Shrink it first" in release.refusal("oneAddress=true")
    assert "it would delete all but 6 of 8 pods" in release.refused_rollback(1)
    release.upgrade("config=maxclients 500")
    release.helm("rollback", RELEASE, "2", *WAIT)
    release.settle()
    assert all(release.client.ask(pod, "INFO")["maxclients"] != 500 for pod in release.pods)


def from_too_old_chart(release: Release) -> None:
    """An upgrade that skips the last release is refused, and one in steps works."""
    release.install(chart=released_chart(TOO_OLD))
    assert "upgrades only from 0.9" in release.refusal()
    release.helm("upgrade", RELEASE, release.chart, "--dry-run=server", "--set=skipChecksInRevision=2")
    release.helm("upgrade", RELEASE, released_chart(), "--reuse-values", *WAIT)
    release.settle()
    release.upgrade()


def assert_serves_at_once(release: Release, *values: str) -> None:
    release.helm("upgrade", RELEASE, release.chart, "--reuse-values", *options(list(values)), *WAIT)
    assert release.client.ask(release.pods[0], "CLUSTER INFO")["cluster_state"] == "ok", "--wait has returned too early"
    release.settle()


def wrong_first_image(release: Release) -> None:
    """An upgrade repairs an installation that has never run, and later one whose data is on its volumes."""
    release.install("image.tag=missing", wait=False)
    release.await_pods("cannot pull their image", lambda pod: "ImagePullBackOff" in str(pod.state))
    assert_serves_at_once(release, "image.tag=new")
    release.helm("uninstall", RELEASE)
    release.await_no_pods()
    release.install("image.tag=missing", wait=False)
    release.await_pods("cannot pull their image", lambda pod: "ImagePullBackOff" in str(pod.state))
    assert_serves_at_once(release, "image.tag=new")
    release.upgrade(wait=False)
    assert "repair-until" not in str(release.stateful_set()["spec"]), "a cluster that serves gets the strict probe"


def first_install_does_not_fit(release: Release) -> None:
    """Three pods run and wait for the other three, for which no host has room."""
    release.install("resources.requests.cpu=5", wait=False)
    release.await_pods("run", lambda pod: pod.is_running, count=3)
    assert_serves_at_once(release, "resources.requests.cpu=1")


def claims(release: Release) -> set[tuple[str, str]]:
    specs = [claim["spec"] for claim in release.api.items(f"{CORE}/persistentvolumeclaims")]
    return {(spec["resources"]["requests"]["storage"], spec["storageClassName"]) for spec in specs}


def larger_volumes(release: Release) -> None:
    """The steps of the refusal enlarge all volumes, and restart no pod. A pod beyond the needed ones stays."""
    release.install("pods=7")
    before = release.uids()
    release.upgrade("persistence.size=8192Mi", "pods=0")
    release.follow_steps(release.refusal("persistence.size=16Gi"))
    release.upgrade("persistence.size=16Gi")
    assert claims(release) == {("16Gi", "standard")} and release.uids() == before
    assert "it has other volumes" in release.refused_rollback(1)


def other_volumes(release: Release) -> None:
    """Smaller volumes of another class replace the old ones, one after the other. Then the volumes are given up."""
    release.install()
    values = ["persistence.size=1Gi", "persistence.storageClass=fast"]
    release.follow_steps(release.refusal(*values))
    release.upgrade(*values)
    for pod in release.pods:
        delete(f"pvc/data-{pod.name}", f"pod/{pod.name}")
        release.settle()
    assert claims(release) == {("1Gi", "fast")}
    release.follow_steps(release.refusal("persistence.enabled=false"))
    release.client.forget(TAGS)
    release.upgrade("persistence.enabled=false")
    assert "volumeClaimTemplates" not in release.stateful_set()["spec"]


def shrink(release: Release) -> None:
    """The steps of the manual take four shards to three."""
    release.install("shards=4")
    release.upgrade("shards=3", "pods=8")
    drained = next(shard[0] for shard in release.shards() if release.pods[-1] in shard)
    script = f'echo "$0" | ringslot drain --password-file /dev/stdin {drained.network.ip}:6379'
    has_succeeded, output = release.pods[0].execute("sh", "-c", script, release.secret("password"))
    assert has_succeeded, output
    for pods in (7, 6):
        release.upgrade(f"pods={pods}", wait=False)
        release.await_pods("are left", lambda _: True, count=pods)
        until("each shard has a replica", lambda: [shard[0].name for shard in release.shards() if len(shard) < 2])
    release.settle()
