"""Rollouts, also while a pod is down. None may stop the last current copy of a shard, or promote a stale one."""

from control_plane import KUBECTL
from helm import RELEASE
from pod import Pod
from release import Release, delete, kubectl
from sandbox import failure_of, until


def rollout(release: Release) -> None:
    """An installation, and an upgrade that restarts each pod."""
    release.install("minReadySeconds=1")
    before = release.uids()
    release.upgrade("config=maxclients 500")
    assert not before & release.uids()
    assert all(release.client.ask(pod, "INFO")["maxclients"] == 500 for pod in release.pods)


def lose_partner_of_last_pod(release: Release) -> tuple[Pod, Pod]:
    """Returns the pod at which a rollout begins, and its partner, which is down and has missed writes."""
    last = release.pods[-1]
    partner = release.partner(last)
    release.crash(partner)
    release.client.await_writes()
    release.let_time_pass(2)
    return last, partner


def await_stop_signal(release: Release, pod: Pod) -> None:
    until(f"{pod.name} is told to stop", lambda: not pod.is_terminating)
    release.let_time_pass(4)


def pod_down_without_volumes(release: Release) -> None:
    """A rollout reaches the only copy of a shard, which is in memory."""
    release.install("persistence.enabled=false")
    last, partner = lose_partner_of_last_pod(release)
    release.restart()
    await_stop_signal(release, last)
    release.client.assert_nothing_is_lost()
    # The pod that is down is repaired by the new revision, though the rollout has not reached it.
    delete("pod", partner.name)
    release.conditions.held.clear()
    labels = release.successor(partner).document["metadata"]["labels"]
    assert labels["controller-revision-hash"] == release.stateful_set()["status"]["updateRevision"]
    release.await_rollout()


def pod_down_and_wrong_image(release: Release) -> None:
    """The primary would not come back, and its replica returns with old data."""
    release.install("durable=false")
    last, partner = lose_partner_of_last_pod(release)
    release.await_not_ready(partner)
    release.upgrade("image.tag=missing", wait=False)
    await_stop_signal(release, last)
    release.conditions.held.clear()
    until("the stale pod is ready, and the other one has stopped", lambda: not partner.is_ready or last.is_running)
    release.client.assert_nothing_is_lost()
    release.upgrade("image.tag=new")


def typing_error(release: Release) -> None:
    """A wrong directive keeps a replica down, and then its primary. After the repair, the replica is back first."""
    release.install("durable=false")
    last = release.pods[-1]
    primary = release.partner(last)
    release.upgrade("config=maxmemroy 1gb", wait=False)
    until("the first pod of the rollout fails", lambda: "maxmemroy" not in last.log().read_text())
    release.client.await_writes()
    release.let_time_pass(2)
    release.crash(primary)
    release.upgrade("config=maxmemory 1gb", wait=False)
    until("the stale replica runs", lambda: not release.client.ask(release.kubelet.pods.get(last.name, last), "PING"))
    # A replica that was shut down waits for ten node timeouts in any case.
    release.let_time_pass(14)
    release.conditions.held.clear()
    release.await_rollout()


def last_copy_stopped_by_force(release: Release) -> None:
    """An operator ends the wait. The former primary is back first, with old data, and waits for its successor."""
    release.install("durable=false")
    release.promote(release.partner(release.pods[-1]))
    last, partner = lose_partner_of_last_pod(release)
    release.restart()
    await_stop_signal(release, last)
    release.conditions.held.add(last.name)
    delete("pod", last.name, "--grace-period=1")
    release.conditions.held.remove(partner.name)
    until("the stale pod runs", lambda: not partner.is_running)
    release.let_time_pass(4)
    release.conditions.held.clear()
    release.await_rollout()


def voter_down(release: Release) -> None:
    """One of three voters is lost, and no pod has a volume. Without a second one, the cluster would stay down."""
    release.install("oneAddress=true", "persistence.enabled=false")
    first, _, last = release.pods
    release.crash(first)
    delete("pod", first.name)
    release.client.await_writes()
    release.restart()
    await_stop_signal(release, last)
    release.client.assert_nothing_is_lost()
    release.conditions.held.clear()
    release.await_rollout()


def drained_host(release: Release) -> None:
    """The disruption budget refuses an eviction while a pod is down, and lets one go otherwise."""
    release.install()
    last, partner = lose_partner_of_last_pod(release)
    drain = ["drain", last.host, "--pod-selector", f"statefulset.kubernetes.io/pod-name={last.name}"]
    until("the eviction is refused", lambda: "disruption budget" not in failure_of(KUBECTL, *drain, "--timeout=5s"))
    assert not last.is_terminating
    release.conditions.held.clear()
    until(f"{partner.name} is ready", lambda: not partner.is_ready)
    kubectl("drain", last.host, "--timeout=10m")
    release.settle()
    assert all(pod.host != last.host for pod in release.pods)


def uninstall(release: Release) -> None:
    """All pods stop when they are told so together, also after one has kept its last copy. The volumes keep all writes."""
    release.install()
    release.helm("uninstall", RELEASE)
    release.await_no_pods()
    release.install()
    last, _ = lose_partner_of_last_pod(release)
    release.restart()
    await_stop_signal(release, last)
    assert last.is_running
    release.helm("uninstall", RELEASE)
    release.await_no_pods()
    release.conditions.held.clear()
    release.install()
