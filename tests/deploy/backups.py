"""Runs the commands of the systemd unit and of the chart's CronJob, and restores from S3 as the manual tells.

The caller has started an S3 server in our network. The environment has rclone's settings for it, and in TLS_FILES the
paths of a CA, a certificate and its key.
"""

import base64
import json
import os
import re
import shlex
import shutil
from functools import partial
from pathlib import Path
from string import Template

from helm import render
from manual import block
from sandbox import SOURCE, WORK, failure_of, main, run, start, until

MANUAL = (SOURCE / "docs/reference/storage.md").read_text()
REMOTE, STATE = "s3://backups/production", WORK / "state"


def start_node(program: Path, name: str, lines: str, *cli: str) -> None:
    """Starts a cluster of one node, which redis-cli reaches with these options."""
    folder = WORK / name
    folder.mkdir()
    (folder / "node.conf").write_text(f"cores 1\ncluster-enabled yes\nrepl-diskless-sync-delay 0\n{lines}\n")
    start(name, program, "node.conf", cwd=folder)
    for command in ["cluster addslotsrange 0 16383", "set key first"]:
        words = ["redis-cli", "-e", *cli, *command.split()]
        until(command, partial(failure_of, *words))


def unit_command(program: Path, *changes: str) -> list[str]:
    """Returns the command of the unit with the manual's settings, and with the endpoint and keys of our server."""
    (settings,) = re.findall(r"```ini\n(.*?)```", MANUAL, re.DOTALL)
    variables = dict(line.split("=", 1) for line in shlex.split(settings))
    variables |= {name: value for name, value in os.environ.items() if name.startswith("RCLONE_")}
    variables |= dict(change.split("=", 1) for change in changes)
    (line,) = re.findall(r"(?m)^ExecStart=\S+ (.*)", (SOURCE / "deploy/ringslot-backup.service").read_text())
    arguments = Template(line.replace("/var/lib/ringslot-backup", str(STATE))).substitute(variables).split()
    return ["env", *(f"{name}={value}" for name, value in variables.items()), str(program), *arguments]


def backups() -> list[str]:
    return sorted(path.name for path in STATE.iterdir() if path.is_dir())


def copies(remote: str = REMOTE) -> set[str]:
    return set(run("rclone", "lsf", "--recursive", "--files-only", remote).split())


def files_of(names: list[str]) -> set[str]:
    return {f"{name}/{file.name}" for name in names for file in (STATE / name).iterdir()}


def last_success() -> int:
    return int((STATE / "backup.prom").read_text().split()[-1])


def the_last_backups_are_kept(program: Path) -> None:
    assert "WRONGPASS" in failure_of(*unit_command(program, "REDISCLI_AUTH=wrong"))
    assert (backups(), last_success()) == ([], 0)
    # A killed run has left the first of these files, and the second is not ours.
    for file in ["ringslot-2020-01-01T000000.000Z/node.rdb", "monday/manifest.json"]:
        run("rclone", "touch", f"{REMOTE}/{file}")
    made = []
    for value in ["one", "two", "three"]:
        run("redis-cli", "set", "key", value)
        run(*unit_command(program, "BACKUP_KEEP=2"))
        made.append(backups()[-1])
    assert backups() == made[1:] and copies() == files_of(made[1:]) | {"monday/manifest.json"}
    assert last_success() > 0 and (STATE / "backup.prom").stat().st_mode & 0o777 == 0o644
    run("sh", "-c", "promtool check metrics < backup.prom", cwd=STATE)
    metric, _, label = (STATE / "backup.prom").read_text().split()[-2].partition("{")
    assert label == f'directory="{STATE}"}}'
    assert metric in (SOURCE / "deploy/monitoring/alerts.yaml").read_text()


def a_failed_run_changes_nothing(program: Path) -> None:
    before = backups(), copies(), last_success()
    for change, told in [
        ("REDISCLI_AUTH=wrong", "WRONGPASS"),
        ("RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=wrong", "`rclone copy` has failed"),
        ("RCLONE_DRY_RUN=true", "`rclone check` has failed"),
        ("RCLONE_MIN_AGE=1h", "has not copied"),
        ("RCLONE_MIN_SIZE=400B", "has not copied"),
        ("PATH=/nowhere", "needs the program rclone"),
    ]:
        said = failure_of(*unit_command(program, "BACKUP_KEEP=1", "RCLONE_RETRIES=1", change))
        assert said.startswith("1: ") and told in said, (change, said)
        assert (backups(), copies(), last_success()) == before, change


def the_latest_complete_copy_is_restored(program: Path) -> None:
    run("rclone", "touch", f"{REMOTE}/ringslot-2999-01-01T000000.000Z/node.rdb")
    run("redis-cli", "flushall")
    commands = block("recovering", "rclone lsf").replace("\nringslot ", f"\n{program} ")
    run("sh", "-ec", commands.replace(":7000", ":6379"), cwd=WORK)
    assert run("redis-cli", "get", "key") == "three\n"


def an_empty_backup_replaces_only_empty_ones(program: Path) -> None:
    with_keys, copied = backups(), copies()
    run("redis-cli", "flushall")
    for _ in range(2):
        run(*unit_command(program, "BACKUP_KEEP=1"))
        assert backups()[:-1] == with_keys and copies() == copied | files_of(backups())


def the_cron_job_logs_in_by_tls(program: Path) -> None:
    objects = render(["backup.to=s3://backups", "backup.secret=bucket", "tls.secret=tls", "auth.password=secret"])
    secret = {key: base64.b64decode(text).decode() for key, text in objects["Secret", "shop-ringslot"]["data"].items()}
    pod = objects["CronJob", "shop-ringslot-backup"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    text = json.dumps(pod["containers"][0])
    for mount in pod["containers"][0]["volumeMounts"]:
        (WORK / mount["name"]).mkdir()
        text = text.replace(mount["mountPath"], str(WORK / mount["name"]))
    container = json.loads(text)
    names = zip(os.environ["TLS_FILES"].split(":"), ["ca.crt", "tls.crt", "tls.key"], strict=True)
    ca, cert, key = (str(shutil.copy(file, WORK / "tls" / name)) for file, name in names)
    # Only the second pod runs.
    hosts = (f"127.0.1.{at + 1} shop-ringslot-{at}.shop-ringslot-nodes.test.svc.cluster.local\n" for at in range(3))
    (WORK / "hosts").write_text("".join(hosts))
    run("mount", "--bind", WORK / "hosts", "/etc/hosts")
    lines = ["bind 127.0.1.2", "port 0", "tls-port 6379", "tls-cluster yes", "cluster-announce-ip 127.0.1.2"]
    lines += [f"tls-ca-cert-file {ca}", f"tls-cert-file {cert}", f"tls-key-file {key}", secret["secret.conf"]]
    cli = ["-h", "127.0.1.2", "-a", "secret", "--tls", "--cacert", ca, "--cert", cert, "--key", key]
    start_node(program, "pod", "\n".join(lines), *cli)

    # Our own environment stands for this Secret.
    assert container["envFrom"] == [{"secretRef": {"name": "bucket"}}]
    env = {one["name"]: one.get("value") or secret[one["valueFrom"]["secretKeyRef"]["key"]] for one in container["env"]}
    words = [
        re.sub(r"\$\((\w+)\)", lambda name: env[name[1]], word) for word in container["command"] + container["args"]
    ]
    assert "1 files, 1 keys" in run("env", *(f"{name}={value}" for name, value in env.items()), program, *words[1:])
    assert {Path(file).name for file in copies("s3://backups/test/shop")} == {"127.0.1.2-6379.rdb", "manifest.json"}


def test(program: Path) -> None:
    # The developer's own settings for Amazon are not meant for our server.
    for name in [name for name in os.environ if name.startswith("AWS_") and name != "AWS_EC2_METADATA_DISABLED"]:
        del os.environ[name]
    run("ip", "address", "add", "10.0.0.1/24", "dev", "lo")
    (user,) = re.findall(r"(?m)^user backup .*", MANUAL)
    start_node(program, "machine", f"bind 127.0.0.1 10.0.0.1\nprotected-mode no\n{user}")
    the_last_backups_are_kept(program)
    a_failed_run_changes_nothing(program)
    the_latest_complete_copy_is_restored(program)
    an_empty_backup_replaces_only_empty_ones(program)
    the_cron_job_logs_in_by_tls(program)
    run("promtool", "test", "rules", SOURCE / "tests/deploy/backup_alert.yaml")


if __name__ == "__main__":
    main(test)
