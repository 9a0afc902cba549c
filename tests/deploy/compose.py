"""Runs the command lines and the health checks of deploy/six-nodes.yaml, under deploy/seccomp.json."""

import shlex
import sys
from pathlib import Path

import redis
from helm import read_yaml
from sandbox import SOURCE, WORK, failure_of, main, start, until

FILTERED = [sys.executable, str(Path(__file__).with_name("seccomp.py")), "uring"]


def test(program: Path) -> None:
    assert "Function not implemented" in failure_of(*FILTERED, "/usr/bin/unshare", "--net", "true")
    (file,) = read_yaml((SOURCE / "deploy/six-nodes.yaml").read_text())
    checks, processes = [], []
    for name, service in file["services"].items():
        data = WORK / name
        data.mkdir()
        entrypoint, *options = shlex.split(f"{service['entrypoint']} {service['command']}")
        assert entrypoint == "ringslot-entrypoint"
        processes.append(start(name, *FILTERED, program, SOURCE / "config/ringslot.conf", *options, cwd=data))
        assert service["healthcheck"]["test"][:2] == ["CMD", "ringslot"]
        checks.append([data if word == "/data" else word for word in service["healthcheck"]["test"][2:]])
    until("all are healthy", lambda: "".join(failure_of(*FILTERED, program, *check) for check in checks))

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


if __name__ == "__main__":
    main(test)
