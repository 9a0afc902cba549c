"""Builds the image with Podman, without a registry, and runs it alone and by the compose file."""

import functools
import os
import resource
import time
from pathlib import Path

from sandbox import DEADLINE_S, SOURCE, WORK, failure_of, run, start, until

# The name by which Compose looks for the image `ringslot`.
IMAGE = "docker.io/library/ringslot"


def configure_podman() -> None:
    """Gives Podman files of its own, and settings that need no systemd."""
    files, processes = (resource.getrlimit(limit)[1] for limit in [resource.RLIMIT_NOFILE, resource.RLIMIT_NPROC])
    (WORK / "containers.conf").write_text(f"""
        [containers]
        default_ulimits = ["nofile={files}:{files}", "nproc={processes}:{processes}"]
        log_driver = "k8s-file"
        [engine]
        cgroup_manager = "cgroupfs"
        runtime = "crun"
        events_logger = "file"
        [network]
        network_backend = "netavark"
        network_config_dir = "{WORK}/networks"
    """)
    (WORK / "storage.conf").write_text(f"""
        [storage]
        driver = "overlay"
        graphroot = "{WORK}/storage"
        runroot = "{WORK}/running"
    """)
    os.environ.update(CONTAINERS_CONF=f"{WORK}/containers.conf", CONTAINERS_STORAGE_CONF=f"{WORK}/storage.conf")


@functools.cache
def build_image(base: Path, program: Path) -> None:
    """Builds all stages but the one that compiles: an image with `program` stands in for it."""
    configure_podman()
    run("install", "-D", program, WORK / "built/source/target/release/ringslot")
    for folder, name in [(base, "localhost/base"), (WORK / "built", "localhost/built")]:
        run("tar", "-C", folder, "-cf", WORK / "layer.tar", ".")
        run("podman", "import", WORK / "layer.tar", name)
    stages = ["--build-arg", "BASE=localhost/base", "--build-arg", "BUILT=localhost/built"]
    options = ["--pull-never", "--format", "docker", "-t", IMAGE, "-f", "deploy/Dockerfile"]
    run("podman", "build", *options, *stages, ".", cwd=SOURCE)


def ask(*command: str) -> str:
    return run("redis-cli", "--no-auth-warning", "-a", "secret", *command).strip()


def run_node(*options: str) -> None:
    published = ["--publish", "127.0.0.1:6379:6379", "--volume", "data:/data"]
    directives = ["--requirepass", "secret", "--cores", "1"]
    run("podman", "run", "--pull=never", "--name", "node", "--detach", *published, *options, IMAGE, *directives)
    until("the container is healthy", lambda: failure_of("podman", "healthcheck", "run", "node"))
    until("the node is ready", lambda: failure_of("podman", "exec", "node", "ringslot", "health", "--ready"))


def remove_node() -> None:
    run("podman", "stop", "--time", str(DEADLINE_S), "node")
    assert run("podman", "inspect", "--format", "{{.State.ExitCode}}", "node").strip() == "0"
    run("podman", "rm", "node")


def one_container(base: Path, program: Path) -> None:
    build_image(base, program)
    run_node()
    assert "NOAUTH" in run("redis-cli", "ping")
    assert run("podman", "exec", "node", "id", "-u").strip() == "999"
    assert [ask("set", "hello", "world"), ask("config", "rewrite")] == ["OK", "OK"]
    assert "io_engine_reason:refused" in ask("info", "server")
    log = run("podman", "logs", "node")
    assert "seccomp=deploy/seccomp.json" in log and "has no io_uring" not in log, log
    remove_node()

    run_node("--security-opt", f"seccomp={SOURCE}/deploy/seccomp.json")
    assert "io_engine_reason:available" in ask("info", "server"), run("podman", "logs", "node")
    assert ask("get", "hello") == "world"
    remove_node()


def six_nodes(base: Path, program: Path, docker_compose: Path) -> None:
    build_image(base, program)
    socket = WORK / "podman.sock"
    start("podman", "podman", "system", "service", "--time", "0", f"unix://{socket}")
    until("Podman listens", lambda: not socket.exists())
    compose: list[str | Path] = ["env", f"DOCKER_HOST=unix://{socket}", f"DOCKER_CONFIG={WORK}/docker", docker_compose]
    compose += ["--file", SOURCE / "deploy/six-nodes.yaml"]

    def up() -> None:
        waiting = ["--wait", "--wait-timeout", str(DEADLINE_S)]
        process = start("compose", *compose, "up", "--no-build", "--pull", "never", *waiting)
        # Podman leaves the timers of health checks to systemd.
        while process.poll() is None:
            for container in run("podman", "ps", "--quiet").split():
                failure_of("podman", "healthcheck", "run", container)
            time.sleep(1)
        assert process.returncode == 0

    def missing_keys() -> list[str]:
        get = ["redis-cli", "-c", "-p", "7002", "get"]
        return [key for key in "abc" if failure_of(*get, key) or run(*get, key).strip() != "kept"]

    # Podman 4.3 does not wait for stop_grace_period.
    stop = [*compose, "stop", "--timeout", "30"]
    up()
    for key in "abc":
        assert run("redis-cli", "-c", "-p", "7001", "set", key, "kept").strip() == "OK"
    run(*stop, "node1")
    until("five nodes have all keys", missing_keys)
    run(*stop)
    assert run("podman", "ps", "--all", "--format", "{{.ExitCode}}").split() == ["0"] * 6
    run(*compose, "down")
    up()
    until("new containers have all keys", missing_keys)
    run(*compose, "down", "--timeout", "30", "--volumes")
