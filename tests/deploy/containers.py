"""Builds the image with Podman, without a registry, and runs it alone and by the compose file of six nodes."""

import functools
import json
import os
import resource
import time
from pathlib import Path

from packages import assert_notices_are_whole
from sandbox import DEADLINE_S, SOURCE, WORK, failure_of, run, start, until

# The name by which Compose looks for the image `ringslot`.
IMAGE = "docker.io/library/ringslot"
# Images that stand in for Debian's, and for the stage that compiles.
STAGES = {"BASE": "localhost/base", "BUILT": "localhost/built"}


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
def import_stages(roots: Path, program: Path) -> None:
    """Makes the images of STAGES. There is no network, so apt gets the packages that debootstrap has left in `machine`."""
    configure_podman()
    archive = WORK / "apt/srv/packages"
    run("install", "-D", "-t", archive, *(roots / "machine/var/cache/apt/archives").glob("*.deb"))
    (archive / "Packages").write_text(run("dpkg-scanpackages", ".", cwd=archive))
    (WORK / "apt/etc/apt").mkdir(parents=True)
    (WORK / "apt/etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/packages ./\n")
    layer = WORK / "layer.tar"
    run("tar", "-C", roots / "image", "--exclude", "./etc/apt/sources.list", "-cf", layer, ".")
    run("tar", "-C", WORK / "apt", "-rf", layer, "./srv/packages", "./etc/apt/sources.list")
    run("podman", "import", layer, STAGES["BASE"])
    run("install", "-D", program, WORK / "built/source/target/release/ringslot")
    run("cp", "-r", os.environ["NOTICES"], WORK / "built/source/target/third-party")
    run("tar", "-C", WORK / "built", "-cf", layer, ".")
    run("podman", "import", layer, STAGES["BUILT"])


@functools.cache
def build_image(roots: Path, program: Path) -> None:
    """Builds all stages but the one that compiles: an image with `program` stands in for it."""
    import_stages(roots, program)
    stages = [f"--build-arg={name}={image}" for name, image in STAGES.items()]
    options = ["--pull-never", "--format", "docker", "-t", IMAGE, "-f", "deploy/Dockerfile"]
    run("podman", "build", *options, *stages, ".", cwd=SOURCE)


@functools.cache
def serve_docker_api() -> Path:
    """Starts Podman as an engine for Compose, and returns its socket."""
    socket = WORK / "podman.sock"
    start("podman", "podman", "system", "service", "--time", "0", f"unix://{socket}")
    until("Podman listens", lambda: not socket.exists())
    return socket


class Project:
    """The containers of some compose files."""

    def __init__(self, docker_compose: Path, *files: Path) -> None:
        # Podman has only Docker's older way to build.
        engine = [f"DOCKER_HOST=unix://{serve_docker_api()}", f"DOCKER_CONFIG={WORK}/docker", "DOCKER_BUILDKIT=0"]
        self.command: list[str | Path] = ["env", *engine, docker_compose, *(f"--file={file}" for file in files)]

    def run(self, *arguments: str) -> str:
        return run(*self.command, *arguments)

    def up(self) -> None:
        """Starts the containers, and waits until they are healthy."""
        process = start("compose", *self.command, "up", "--wait", "--wait-timeout", str(DEADLINE_S))
        # Podman leaves the timers of health checks to systemd.
        while process.poll() is None:
            for container in run("podman", "ps", "--quiet").split():
                failure_of("podman", "healthcheck", "run", container)
            time.sleep(1)
        assert process.returncode == 0

    def stop(self, *services: str) -> None:
        # Podman 4.3 does not wait for stop_grace_period.
        self.run("stop", "--timeout", "30", *services)


def save_logs() -> None:
    """Puts the logs of all containers where a failed test shows them."""
    if (WORK / "storage").exists():
        for name in run("podman", "ps", "--all", "--format", "{{.Names}}").split():
            start(name, "podman", "logs", "--tail", "12", name).wait()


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


def one_container(roots: Path, program: Path) -> None:
    build_image(roots, program)
    run_node()
    assert "NOAUTH" in run("redis-cli", "ping")
    assert run("podman", "exec", "node", "id", "-u").strip() == "999"
    read = ["podman", "exec", "--workdir", "/usr/share/doc/ringslot", "node", "cat"]
    assert_notices_are_whole(run(*read, "third-party/NOTICES.txt"))
    for file in ["LICENSE-APACHE", "LICENSE-MIT", "deploy/haproxy.cfg"]:
        assert run(*read, file) == (SOURCE / file).read_text()
    assert [ask("set", "hello", "world"), ask("config", "rewrite")] == ["OK", "OK"]
    assert "io_engine_reason:refused" in ask("info", "server")
    log = run("podman", "logs", "node")
    assert "seccomp=deploy/seccomp.json" in log and "has no io_uring" not in log, log
    remove_node()

    run_node("--security-opt", f"seccomp={SOURCE}/deploy/seccomp.json")
    assert "io_engine_reason:available" in ask("info", "server"), run("podman", "logs", "node")
    assert ask("get", "hello") == "world"
    remove_node()


def six_nodes(roots: Path, program: Path, docker_compose: Path) -> None:
    import_stages(roots, program)
    # A plain `up` has to build the image.
    run("podman", "rmi", "--ignore", IMAGE)
    stages = WORK / "stages.json"
    stages.write_text(json.dumps({"services": {"node1": {"build": {"args": STAGES}}}}))
    project = Project(docker_compose, SOURCE / "deploy/six-nodes.yaml", stages)

    def missing_keys() -> list[str]:
        get = ["redis-cli", "-c", "-p", "7002", "get"]
        return [key for key in "abc" if failure_of(*get, key) or run(*get, key).strip() != "kept"]

    project.up()
    for key in "abc":
        assert run("redis-cli", "-c", "-p", "7001", "set", key, "kept").strip() == "OK"
    project.stop("node1")
    until("five nodes have all keys", missing_keys)
    project.stop()
    assert run("podman", "ps", "--all", "--format", "{{.ExitCode}}").split() == ["0"] * 6
    project.run("down")
    project.up()
    until("new containers have all keys", missing_keys)
    project.run("down", "--timeout", "30", "--volumes")
    log = (WORK / "compose.log").read_text()
    assert log.count("Successfully built") == 1 and "Pulling" not in log
