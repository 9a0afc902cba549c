"""Pods, volumes and hosts that are lost, and the spread of roles that lets the cluster outlast a host."""

from collections import Counter

from release import Release, delete
from sandbox import until
from upgrades import grow


def crashes(release: Release) -> None:
    """All pods are killed and come back at new addresses. Then a primary loses its volume."""
    release.install()
    assert all(release.client.ask(pod, "INFO")["multiplexing_api"] == "epoll" for pod in release.pods)
    assert not release.client.accepts(release.pods[0], {}), "a client without a password is refused"
    release.crash(*release.pods)
    delete("pods", "--all")
    release.conditions.held.clear()
    release.settle()
    release.crash(primary := release.shards()[0][0])
    delete(f"pvc/data-{primary.name}", f"pod/{primary.name}")
    release.conditions.held.clear()
    release.settle()


def cache(release: Release) -> None:
    """Without volumes and replicas, a deleted pod takes the keys of its shard with it, and no others."""
    assert "WARNING: There are no volumes and no replicas" in release.install(
        "persistence.enabled=false", "replicasPerShard=0"
    )
    victim = release.pods[1]
    tags = {tag for tag, owner in release.client.owners.items() if owner == victim.name}
    delete("pod", victim.name)
    assert set(release.client.lost()) == tags
    release.client.forget(tags)
    release.settle()
    before = release.uids()
    release.restart()
    release.await_rollout(has_lost_all=True)
    assert not before & release.uids()


def whole_shard_without_volumes(release: Release) -> None:
    """Both pods of a shard are deleted at once, which loses nothing. Then both crash, and new pods serve the slots."""
    release.install("persistence.enabled=false")
    delete("pod", *(pod.name for pod in release.shards()[0]))
    release.settle()
    shard = release.shards()[0]
    tags = {tag for tag, owner in release.client.owners.items() if owner == shard[0].name}
    release.crash(*shard)
    delete("pod", *(pod.name for pod in shard))
    release.conditions.held.clear()
    release.client.forget(tags)
    release.settle()


def await_spread(release: Release) -> None:
    def risks() -> list[str]:
        shards = release.shards()
        primaries = Counter(shard[0].host for shard in shards)
        found = [f"{host} has {count} primaries" for host, count in primaries.items() if 2 * count >= len(shards)]
        return found + [f"{shard[0].name} is alone" for shard in shards if len({pod.host for pod in shard}) < 2]

    until("no host has half of the primaries, or a whole shard", risks)


def outlast_worst_host(release: Release) -> None:
    ((host, _),) = Counter(shard[0].host for shard in release.shards()).most_common(1)
    with release.client.pause:
        release.await_replicas()
        release.kubelet.lose_host(host)
    release.client.assert_nothing_is_lost()


def lost_host_after_restart(release: Release) -> None:
    """A restart puts two of three primaries on one host, if that has the replicas of both. The hosts have no zones."""
    release.install(zones="   ")
    release.restart()
    release.await_rollout()
    await_spread(release)
    # Which roles a rollout leaves depends on the scheduler. So this brings about the worst.
    pairs = [(one, other) for one in release.shards() for other in release.shards() if one[0].host == other[1].host]
    delete("pod", pairs[0][1][0].name)
    release.settle()
    await_spread(release)
    outlast_worst_host(release)


def lost_zone_after_growth(release: Release) -> None:
    """Each pod knows its zone on a Kubernetes that does not tell it. New shards are spread like the first ones."""
    release.install()
    grow(release, 5)
    for pod in release.pods:
        zone = release.api.get(f"/api/v1/nodes/{pod.host}")["metadata"]["labels"]["topology.kubernetes.io/zone"]
        assert release.client.ask(pod, "CONFIG GET", "availability-zone") == {"availability-zone": zone}, pod.name
    await_spread(release)
    outlast_worst_host(release)
