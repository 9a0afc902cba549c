"""Runs the command lines and the health checks of the compose files, under deploy/seccomp.json."""

import shlex
import sys
from pathlib import Path
from subprocess import Popen

import redis
from helm import read_yaml
from sandbox import SOURCE, WORK, failure_of, main, start, until

FILTERED = [sys.executable, str(Path(__file__).with_name("seccomp.py")), "uring"]


def start_nodes(program: Path, stem: str) -> list[Popen]:
    """Starts the nodes of a compose file, and waits until they are healthy."""
    (file,) = read_yaml((SOURCE / f"deploy/{stem}.yaml").read_text())
    assert [name for name, service in file["services"].items() if "build" in service] == ["node1"]
    checks, processes = [], []
    for service_name, service in file["services"].items():
        if service["image"] != "ringslot":
            continue
        assert service["pull_policy"] == "never"
        name = f"{stem}-{service_name}"
        data = WORK / name
        data.mkdir()
        entrypoint, *options = shlex.split(f"{service['entrypoint']} {service['command']}")
        assert entrypoint == "ringslot-entrypoint"
        processes.append(start(name, *FILTERED, program, SOURCE / "config/ringslot.conf", *options, cwd=data))
        assert service["healthcheck"]["test"][:2] == ["CMD", "ringslot"]
        checks.append([data if word == "/data" else word for word in service["healthcheck"]["test"][2:]])
    until("all are healthy", lambda: "".join(failure_of(*FILTERED, program, *check) for check in checks))
    return processes


def check_one_address(program: Path) -> None:
    nodes = start_nodes(program, "one-address")
    start("balancer", "/usr/sbin/haproxy", "-f", SOURCE / "deploy/haproxy.cfg")
    ordinary = [redis.Redis("127.0.0.1", port) for port in range(7001, 7004)]
    until("all are in sync", lambda: "" if members(ordinary) == [3, 3, 3] else str(members(ordinary)))
    until("the balancer listens", lambda: failure_of("redis-cli", "ping"))
    assert redis.Redis("127.0.0.1", db=3).mset({"a": "1", "b": "2"})
    nodes[[node.execute_command("INFO")["role"] for node in ordinary].index("master")].kill()
    until("a replica serves", lambda: failure_of("redis-cli", "-e", "-n", "3", "mget", "a", "b"))
    assert redis.Redis("127.0.0.1", db=3).mget("a", "b") == [b"1", b"2"]


def members(nodes: list[redis.Redis]) -> list[int]:
    return [node.execute_command("INFO").get("sync_commit_members", 0) for node in nodes]


def test(program: Path) -> None:
    assert "Function not implemented" in failure_of(*FILTERED, "/usr/bin/unshare", "--net", "true")
    processes = start_nodes(program, "six-nodes")
    nodes = [redis.Redis("127.0.0.1", port) for port in range(7001, 7007)]
    infos = [node.execute_command("INFO") for node in nodes]
    assert sorted(info["role"] for info in infos) == ["master"] * 3 + ["slave"] * 3
    assert {info["multiplexing_api"] for info in infos} == {"io_uring"}
    cluster = redis.RedisCluster("127.0.0.1", 7001)
    assert cluster.set("hello", "world")
    assert cluster.eval("return redis.call('get', KEYS[1])", 1, "hello") == b"world"
    for node in nodes:
        assert node.config_set("appendonly", "yes")
    for process in processes:
        process.terminate()
    assert [process.wait() for process in processes] == [0] * 6
    assert len(list(WORK.glob("*/dump.rdb"))) == 6
    check_one_address(program)


if __name__ == "__main__":
    main(test)
