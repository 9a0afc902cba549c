"""Checks the chart with `helm lint`, and what it renders for different values."""

import base64
import json
import re
import shutil
import tempfile
from pathlib import Path

from helm import CHART, HELM, Document, options, read_yaml, render
from sandbox import WORK, failure_of, main, run

NAME = "shop-ringslot"
OTHER_VALUES = [
    "shards=5",
    "replicasPerShard=2",
    "antiAffinity=required",
    "auth.enabled=false",
    "auth.usersSecret=users",
    "existingSecret=own",
    "tls.secret=certificates",
    "serviceMonitor.enabled=true",
    "serviceMonitor.labels.release=prometheus",
    "persistence.enabled=false",
    "nodeSelector.disk=fast",
    "podAnnotations.team=shop",
    "tolerations[0].operator=Exists",
    "image.pullSecrets[0].name=registry",
    "podLabels.team=shop",
    "podLabels.app\\.kubernetes\\.io/name=other",
    "podSecurityContext.runAsUser=1000",
    "securityContext.readOnlyRootFilesystem=false",
    "topologySpreadConstraints[0].maxSkew=1",
    "serviceAnnotations.team=shop",
    "serviceAccountName=own",
    "backup.to=store:",
    "backup.serviceAccountName=uploader",
]


def chart_that_finds(lookup: str, found: Document) -> Path:
    """`lookup` needs an API server. Returns a copy of the chart that has an object in the place of one such call."""
    copy = Path(shutil.copytree(CHART, Path(tempfile.mkdtemp(dir=WORK)) / "chart"))
    (template,) = (one for one in copy.glob("templates/*") if lookup in one.read_text())
    template.write_text(template.read_text().replace(lookup, f"fromJson `{json.dumps(found)}`"))
    return copy


def check_objects_fit_together(values: list[str], pods: int, secrets: set[str]) -> None:
    run(HELM, "lint", "--strict", CHART, *options(values))
    objects = render(values)
    spec = objects["StatefulSet", NAME]["spec"]
    assert (spec["replicas"], spec["podManagementPolicy"]) == (pods, "Parallel")
    headless = objects["Service", spec["serviceName"]]["spec"]
    budget = objects["PodDisruptionBudget", NAME]["spec"]
    for selector in [headless["selector"], budget["selector"]["matchLabels"], spec["selector"]["matchLabels"]]:
        assert selector and selector.items() <= spec["template"]["metadata"]["labels"].items()
    pod = spec["template"]["spec"]
    volumes = [
        one["name"] for one in pod["volumes"] + [one["metadata"] for one in spec.get("volumeClaimTemplates", [])]
    ]
    assert sorted(volumes) == sorted(mount["name"] for mount in pod["containers"][0]["volumeMounts"])
    assert {one["secret"]["secretName"] for one in pod["volumes"] if "secret" in one} == secrets
    assert (("Secret", NAME) in objects) == (NAME in secrets)


def check_the_admin_port_is_off_unless_asked_for() -> None:
    for values, has_port, has_monitor in [
        ([], False, False),
        (["admin=null", "serviceMonitor=null"], False, False),
        (["admin.enabled=true"], True, False),
        (["serviceMonitor.enabled=true"], True, True),
    ]:
        objects = render(values)
        configuration = objects["ConfigMap", NAME]["data"]["ringslot.conf"]
        assert ("admin-port" in configuration) == has_port, values
        assert (("ServiceMonitor", NAME) in objects) == has_monitor, values


def rules(text: str) -> dict[str, str]:
    """Returns the directives of a configuration that bear on failover and durability, without those that repeat a default."""
    found = dict(re.findall(r"(?m)^((?:append|sync-|min-|replica-|aof-|cluster-)\S*) (.*)", text))
    of_the_place = r"cluster-(join|announce-.*|preferred-.*|secret|replicas-vote)"
    return {
        name: value
        for name, value in found.items()
        if not re.fullmatch(of_the_place, name) and (name, value) != ("min-sync-replicas", "0")
    }


def rules_of_chart(values: list[str], chart: Path = CHART) -> dict[str, str]:
    objects = render(values, chart)
    (container,) = objects["StatefulSet", NAME]["spec"]["template"]["spec"]["containers"]
    (defaults,) = (one["value"] for one in container["env"] if one["name"] == "RINGSLOT_DEFAULTS")
    return rules(defaults + "\n" + objects["ConfigMap", NAME]["data"]["ringslot.conf"])


def durability(values: list[str], chart: Path = CHART) -> list[str | None]:
    found = rules_of_chart(values, chart)
    return [found.get(name) for name in ["sync-commit", "min-sync-replicas", "appendfsync", "cluster-stale-failover"]]


def check_a_new_installation_has_the_rules_of_init(program: Path) -> None:
    # A rollout restarts pods whatever their state is, so it needs this rule where no in-sync set protects the data.
    for_rollouts = {"cluster-stale-failover": "no"}
    for values, of_init, more in [
        ([], "--shards 3", {}),
        (["syncCommit=null"], "--shards 3", {}),
        (["replicasPerShard=2"], "--shards 3 --replicas 2", {}),
        (["oneAddress=true"], "--one-address d", {}),
        (["durable=false"], "--shards 3 --no-sync-commit", for_rollouts),
        (["oneAddress=true", "syncCommit.enabled=false"], "--one-address d --no-sync-commit", for_rollouts),
    ]:
        folder = Path(tempfile.mkdtemp(dir=WORK)) / "new"
        run(program, "init", "--hosts", "a,b,c", "--to", folder, *of_init.split())
        assert rules_of_chart(values) == rules(min(folder.glob("hosts/a/*.conf")).read_text()) | more, values
    for values, wanted in [
        (["persistence.enabled=false"], [None, None, None, "no"]),
        (["replicasPerShard=0"], [None, None, "always", "no"]),
        (["syncCommit.minReplicas=1"], ["yes", "1", "always", None]),
        (["oneAddress=true", "syncCommit.minReplicas=0"], ["yes", None, "always", None]),
    ]:
        assert durability(values) == wanted, values
    assert "no shard could serve" in failure_of(HELM, "template", CHART, "--set=syncCommit.minReplicas=2")
    for other in ["persistence.enabled=false", "syncCommit.enabled=false"]:
        assert "durable=true needs" in failure_of(HELM, "template", CHART, *options(["durable=true", other]))


def check_a_running_installation_keeps_its_rules() -> None:
    lookup, upgrade = 'lookup "v1" "ConfigMap" .Release.Namespace $name', ["--is-upgrade", "oneAddress=true"]
    strict, lax = ["yes", "1", "always", None], [None, None, None, "no"]
    for at_first, wanted in [([], strict), (["durable=false"], lax)]:
        running = render(["oneAddress=true", *at_first])["ConfigMap", NAME]
        copy = chart_that_finds(lookup, running)
        assert durability(upgrade, copy) == wanted and render(upgrade, copy)["ConfigMap", NAME] == running, at_first
    del running["data"]["durable"]
    of_older_chart = chart_that_finds(lookup, running)
    for values, wanted in [
        ([], lax),
        (["syncCommit.enabled=true"], ["yes", None, None, "no"]),
        # What --reuse-values brings.
        (["syncCommit.enabled=false", "syncCommit.minReplicas=0"], lax),
        (["durable=true"], strict),
    ]:
        assert durability([*upgrade, *values], of_older_chart) == wanted, values


def check_compression_is_off_unless_asked_for() -> None:
    for values, is_on in [([], False), (["compression=true"], True)]:
        configuration = render(values)["ConfigMap", NAME]["data"]["ringslot.conf"].splitlines()
        assert ("value-compression yes" in configuration) == is_on, values


def check_one_address() -> None:
    for values, line in [([], "plain-port 6380"), (["tls.secret=certificates"], "tls-plain-port 6380")]:
        objects = render(["oneAddress=true", *values])
        configuration = objects["ConfigMap", NAME]["data"]["ringslot.conf"].splitlines()
        assert {line, "cluster-shards 1", "cluster-replicas 2"} <= set(configuration), configuration
        (port,) = objects["Service", NAME]["spec"]["ports"]
        (container,) = objects["StatefulSet", NAME]["spec"]["template"]["spec"]["containers"]
        assert {"name": port["targetPort"], "containerPort": 6380} in container["ports"]
        assert b" +relay\n" in base64.b64decode(objects["Secret", NAME]["data"]["secret.conf"])
    copy = chart_that_finds('lookup "v1" "ConfigMap" .Release.Namespace $name', render([])["ConfigMap", NAME])
    assert "Shrink it first" in failure_of(HELM, "template", copy, *options(["oneAddress=true"]))


def check_one_value_adds_backups() -> None:
    assert "backup" not in str(render(["backup=null"])), "without backups, an upgrade changes no secret"
    wanted, job = "backup.to=s3://bucket/", ("CronJob", f"{NAME}-backup")
    objects = render([wanted])
    pod = objects[job]["spec"]["jobTemplate"]["spec"]["template"]
    assert "--copy-to=s3://bucket/test/shop" in pod["spec"]["containers"][0]["args"]
    assert not objects["Service", NAME]["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    # An upgrade with --reuse-values lacks the defaults of values.yaml.
    lacking = [f"backup.{key}=null" for key in ["schedule", "keep", "timeoutSeconds", "volume", "resources"]]
    copy = chart_that_finds(
        'lookup "v1" "Secret" .Release.Namespace (include "ringslot.name" .)', objects["Secret", NAME]
    )
    assert render([wanted, *lacking], copy) == objects
    (longest,) = re.findall(
        r"(?m)^  name: (.*ringslot.*-backup)$", run(HELM, "template", "x" * 53, CHART, "--set", wanted)
    )
    assert len(longest) <= 52
    for wrong in ["backup.to=bucket/path", "backup.keep=0"]:
        assert "backup" in failure_of(HELM, "template", CHART, *options([wrong])), wrong


def check_an_upgrade_keeps_the_secrets() -> None:
    first, second = (render([])["Secret", NAME] for _ in range(2))
    equal = [key for key in first["data"] if first["data"][key] == second["data"][key]]
    assert equal == ["monitor-user"], "each installation draws its own"
    copy = chart_that_finds('lookup "v1" "Secret" .Release.Namespace (include "ringslot.name" .)', first)
    assert render([], copy)["Secret", NAME]["data"] == first["data"]
    changed = render(["auth.password=new"], copy)["Secret", NAME]["data"]
    assert base64.b64decode(changed["password"]) == b"new"
    assert all(changed[key] == first["data"][key] for key in ["cluster-secret", "node-password", "monitor-password"])


def check_growing_and_shrinking() -> None:
    three, five = (render([f"shards={shards}"])["StatefulSet", NAME]["spec"] for shards in (3, 5))
    assert (five["replicas"], five["template"]) == (10, three["template"]), "growing restarts no pod"
    copy = chart_that_finds('lookup "apps/v1" "StatefulSet" .Release.Namespace $name', {"spec": five})
    for values, pods in [([], 10), (["pods=9"], 9), (["shards=6", "pods=9"], 12)]:
        assert render(values, copy)["StatefulSet", NAME]["spec"]["replicas"] == pods, values
    assert "by one in each upgrade" in failure_of(HELM, "template", copy, *options(["pods=8"]))


def check_rendering_without_an_api_server() -> None:
    """Argo CD renders again and again, and `kubectl apply` would take a hook for an ordinary pod."""
    first, second = (render(["existingSecret=own"]) for _ in range(2))
    assert first == second and not any(kind == "Pod" for kind, _ in first)
    assert render([])["StatefulSet", NAME] == render([])["StatefulSet", NAME]


def check_newer_directives_stay_out_of_the_file() -> None:
    """An older image has to start with the ConfigMap and the arguments."""
    lacking = ["lastCopyGracePeriodSeconds=null", "zoneLookup=null", "maxmemoryPercent=null", "persistence.keepHours=null"]
    usual = ["cluster-stale-failover no", "shutdown-keeps-last-copy yes"]
    times = ["aof-timestamp-enabled yes", "aof-keep-hours 24"]
    for values, lines, grace_s in [
        (lacking, usual, 86520),
        (["persistence.keepHours=0"], usual, 86520),
        (["lastCopyGracePeriodSeconds=0"], usual[:1] + times, 120),
        (["persistence.enabled=false"], [*usual, "cluster-replace-lost-shards yes"], 86520),
        (["maxmemoryPercent=75", "resources.limits.memory=1Gi"], [*usual, *times, "maxmemory 75%"], 86520),
    ]:
        objects = render(["durable=false", *values])
        pod = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
        (defaults,) = (one["value"] for one in pod["containers"][0]["env"] if one["name"] == "RINGSLOT_DEFAULTS")
        assert (defaults.splitlines(), pod["terminationGracePeriodSeconds"]) == (lines, grace_s), values
        assert not any(line.split()[0] in objects["ConfigMap", NAME]["data"]["ringslot.conf"] for line in lines)
    assert "needs resources.limits.memory" in failure_of(HELM, "template", CHART, "--set=maxmemoryPercent=75")


def check_the_zone_is_looked_up_only_where_needed() -> None:
    for version, values, is_looked_up in [
        ("1.34.3-eks-1", [], True),
        ("1.34.3", ["zoneLookup=null"], True),
        ("1.34.3", ["zoneLookup=false"], False),
        ("1.35.0-gke.1", [], False),
    ]:
        objects = render(values, kubernetes=version)
        pod = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        signs = {("Role", NAME) in objects, "initContainers" in pod, "--availability-zone" not in container["args"]}
        assert signs == {is_looked_up}, (version, values)
        assert not pod["automountServiceAccountToken"] and "credentials" not in str(container)


def test(program: Path) -> None:
    (chart,) = read_yaml((CHART / "Chart.yaml").read_text())
    assert f" ringslot={chart['appVersion']} " in run(program, "--version")
    check_objects_fit_together([], 6, {NAME})
    check_objects_fit_together(OTHER_VALUES, 15, {"own", "users", "certificates"})
    check_objects_fit_together(["oneAddress=true"], 3, {NAME})
    check_one_address()
    check_one_value_adds_backups()
    check_the_admin_port_is_off_unless_asked_for()
    check_a_new_installation_has_the_rules_of_init(program)
    check_a_running_installation_keeps_its_rules()
    check_compression_is_off_unless_asked_for()
    check_an_upgrade_keeps_the_secrets()
    check_growing_and_shrinking()
    check_rendering_without_an_api_server()
    check_newer_directives_stay_out_of_the_file()
    check_the_zone_is_looked_up_only_where_needed()
    for wrong in ["shards=0", "replicasPerShard=-1", "antiAffinity=never", "replicas=6"]:
        assert wrong.split("=")[0] in failure_of(HELM, "template", CHART, *options([wrong])), wrong


if __name__ == "__main__":
    main(test)
