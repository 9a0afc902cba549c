"""Runs the image where the image of Redis or Valkey was: with their commands, users and volumes. It has been built."""

import json
import os
import re
import shlex
import shutil
from pathlib import Path
from typing import Any

from containers import IMAGE, Project
from sandbox import DEADLINE_S, SOURCE, WORK, failure_of, run, until

FOLDER = WORK / "replacement"
WITH_PASSWORD = ["append-only", "valkey", "shell", "stock-file"]
# The lines of Redis's own redis.conf that have to do with the container.
STOCK = """bind 127.0.0.1 -::1
protected-mode yes
port 6379
daemonize no
pidfile /var/run/redis_6379.pid
logfile ""
dir ./
"""


def inspect(container: str) -> dict[str, Any]:
    return json.loads(run("podman", "container", "inspect", container))[0]


def ask(container: str, *arguments: str) -> str:
    """Asks a node from outside of its container, where protected mode matters."""
    (network,) = inspect(container)["NetworkSettings"]["Networks"].values()
    return run("redis-cli", "--no-auth-warning", "-h", network["IPAddress"], *arguments).strip()


def directory(path: Path, owner: int, mode: int = 0o755) -> Path:
    path.mkdir(parents=True, exist_ok=True)
    os.chown(path, owner, owner)
    path.chmod(mode)
    return path


def once(*arguments: str) -> str:
    return run("podman", "run", "--rm", "--pull=never", *arguments).strip()


def start_node(*arguments: str) -> None:
    run("podman", "run", "--pull=never", "--name", "node", "--detach", *arguments)
    until("the node is ready", lambda: failure_of("podman", "exec", "node", "ringslot", "health", "--ready"))


def remove_node() -> None:
    run("podman", "rm", "--force", "--volumes", "--time", "0", "node")


def log_of_node() -> str:
    return run("sh", "-c", "podman logs node 2>&1")


def programs() -> None:
    """Runs what is no node, and the nodes that have to keep protected mode."""
    assert run("podman", "image", "inspect", "--format", "{{.Config.User}}", IMAGE).strip() == "999:999"
    assert once(IMAGE, "sh", "-c", "id -un") == "ringslot"
    for command in [["ringslot"], ["redis-server"], []]:
        assert once(IMAGE, *command, "--version").startswith("Ringslot server")
    assert "ringslot export" in once(IMAGE, "export", "--help")
    assert once(IMAGE, "redis-benchmark", "--version").startswith("redis-benchmark")

    (WORK / "empty.conf").touch(0o644)
    file = ["--volume", f"{WORK}/empty.conf:/my.conf:ro"]
    as_in_the_chart = ["--entrypoint", "ringslot", "--user", "999:999", "--read-only", "--cap-drop", "all"]
    for options in [[], as_in_the_chart]:
        start_node(*file, *options, IMAGE, "/my.conf")
        assert "DENIED" in ask("node", "ping")
        remove_node()

    # Root that cannot become another user starts no node.
    assert "setpriv" in failure_of("podman", "run", "--rm", "--user", "root", "--cap-drop", "all", IMAGE)
    start_node("--user", "root", "--security-opt", f"seccomp={SOURCE}/deploy/seccomp.json", IMAGE)
    assert user_of("node") == 999 and run("podman", "exec", "node", "redis-cli", "ping") == "PONG\n"
    remove_node()


def unwritable_directory() -> None:
    """Runs nodes in a directory such as Docker creates for a bind mount."""
    data = directory(WORK / "unwritable", 0)
    volume = ["--volume", f"{data}:/data"]
    start_node(*volume, IMAGE, "--save", "")
    assert ask("node", "set", "hello", "world") == "OK"
    remove_node()
    refusal = failure_of("podman", "run", "--rm", *volume, IMAGE, "redis-server", "--appendonly", "yes")
    assert "user: root" in refusal, refusal

    run("podman", "run", "--name", "node", "--detach", *volume, IMAGE, "redis-server")
    until("the log tells", lambda: "" if "cannot be written" in (log := log_of_node()) else log or "no log")
    until("the node serves reads", lambda: failure_of("podman", "exec", "node", "redis-cli", "-e", "get", "hello"))
    assert re.search(r"^(?=.*/data)(?=.*999).*cannot be written", log_of_node(), re.MULTILINE), log_of_node()
    assert ask("node", "set", "hello", "world").startswith("MISCONF")
    directory(data, 999)
    assert [ask("node", "save"), ask("node", "set", "hello", "world")] == ["OK", "OK"]
    remove_node()


def memory_limit() -> None:
    limit = 400 << 20
    start_node("--memory", str(limit), IMAGE, "redis-server", "--maxmemory", "75%")
    info = ask("node", "info", "everything").split()
    assert f"container_memory_limit:{limit}" in info and f"maxmemory:{limit * 3 // 4}" in info, info
    remove_node()


def user_of(container: str) -> int:
    """Returns the user of a container's first process, which has to be the node, without capabilities."""
    lines = Path(f"/proc/{inspect(container)['State']['Pid']}/status").read_text().splitlines()
    status = {name: values.split() for name, _, values in (line.partition(":") for line in lines)}
    assert status["Name"] == ["ringslot"] and int(status["CapPrm"][0], 16) == 0, (container, status)
    (user,) = set(status["Uid"])
    return int(user)


def leave_data() -> None:
    """Makes a directory and a volume with a snapshot, with the owner and the modes that the image of Redis leaves."""
    left = directory(FOLDER / "of-999", 999)
    start_node("--volume", f"{left}:/data", IMAGE)
    assert [ask("node", "set", "old", "kept"), ask("node", "save")] == ["OK", "OK"]
    remove_node()
    run("podman", "volume", "create", "left")
    volume = Path(run("podman", "volume", "inspect", "--format", "{{.Mountpoint}}", "left").strip())
    run("cp", "--archive", f"{left}/.", volume)


def prepare_files() -> None:
    directory(FOLDER / "of-1000", 1000)
    directory(FOLDER / "of-root", 0)
    # Podman gives a new volume to the container's user. Docker gives it the owner and the mode that the image has.
    owner, mode = once("--image-volume", "ignore", IMAGE, "stat", "--format", "%u %a", "/data").split()
    directory(FOLDER / "like-the-image", int(owner), int(mode, 8))
    leave_data()
    (FOLDER / "short.conf").write_text("maxclients 77\n")
    (FOLDER / "stock.conf").write_text(STOCK)
    new = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost"]
    run(*new, "-keyout", "key", "-out", "crt", cwd=directory(FOLDER / "tls", 999))
    os.chown(FOLDER / "tls/key", 999, 999)
    shutil.copy(Path(__file__).with_suffix(".yaml"), FOLDER / "compose.yaml")


def services(docker_compose: Path) -> None:
    """Runs the services of replacement.yaml, stops them by SIGTERM, and starts them again."""
    prepare_files()
    project = Project(docker_compose, FOLDER / "compose.yaml")
    containers = {name: f"replacement-{name}-1" for name in project.run("config", "--services").split()}

    def ask_service(name: str, *command: str) -> str:
        password = ["-a", "secret"] if name in WITH_PASSWORD else []
        return ask(containers[name], "-p", "7000" if name == "other-port" else "6379", *password, *command)

    project.up()
    for name, container in containers.items():
        assert user_of(container) == (1000 if name.startswith("user-") else 999), name
        assert ask_service(name, "set", "hello", name) == "OK", name
    for name in WITH_PASSWORD:
        assert "NOAUTH" in ask(containers[name], "ping"), name
    for name in ["own-name", "own-entry-point", "mounted-file", "root-directory"]:
        assert ask_service(name, "config", "get", "maxclients") == "maxclients\n77", name
    assert ask_service("stock-file", "config", "get", "protected-mode") == "protected-mode\nyes"
    assert ask_service("save-rule", "config", "get", "save") == "save\n20 1"
    assert int(ask_service("append-only", "get", "ping")) > 0
    assert ask_service("left-volume", "get", "old") == ask_service("left-directory", "get", "old") == "kept"

    project.stop()
    assert not [name for name, container in containers.items() if inspect(container)["State"]["ExitCode"] != 0]
    project.up()
    for name in containers:
        assert ask_service(name, "get", "hello") == ("" if name == "only-options" else name), name
    project.run("down", "--timeout", str(DEADLINE_S), "--volumes")


def manual(docker_compose: Path) -> None:
    """Runs the compose file of the manual, and the command that it gives for a first key."""
    section = (SOURCE / "docs/manual/start.md").read_text().partition("## Replace Redis in a compose file")[2]
    text, commands = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[:2]
    file = directory(WORK / "manual", 0) / "compose.yaml"
    file.write_text(text)
    project = Project(docker_compose, file)
    up, write = commands.splitlines()
    assert up == "docker compose up --wait"
    project.up()
    assert project.run(*shlex.split(write.removeprefix("docker compose"))).strip() == "OK"
    assert run("redis-cli", "--no-auth-warning", "-a", "secret", "get", "hello").strip() == "world"
    project.run("down", "--timeout", str(DEADLINE_S), "--volumes")
