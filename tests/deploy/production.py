"""Follows docs/manual/production.md with its own commands: from Valkey with Sentinel, under BullMQ and a counter, to a restored backup.

The RCLONE_CONFIG_S3_ variables name an S3 server on the loopback address.
"""

import json
import os
import re
import signal
import subprocess
from pathlib import Path
from typing import Any

import redis
from hosts import Host, make_hosts
from manual import block
from sandbox import DEADLINE_S, SOURCE, WORK, failure_of, main, run, start, until

SETUP = WORK / "ringslot-setup"
CA = str(SETUP / "ca.crt")
VALKEY = Path(os.environ["RINGSLOT_PEERS"], "valkey/bin/valkey-server")
APPLICATION = SOURCE / "tests/clients/bullmq_switch.mjs"


def page(text: str) -> str:
    return block("production", text)


def url() -> str:
    return (SETUP / "secrets/app.url").read_text().strip()


def connect() -> Any:
    """Returns a new client of the one address."""
    return redis.Redis.from_url(url(), ssl_ca_certs=CA, decode_responses=True)


def await_status(code: int, states: list[str]) -> Any:
    """Waits until the page's command has this exit code, and the nodes have these states. Returns its JSON."""
    found = {}

    def obstacle() -> object:
        command = page("ringslot status").strip() + " --json"
        done = subprocess.run(["sh", "-c", command], cwd=SETUP, capture_output=True, check=False)
        found.update(json.loads(done.stdout))
        return (done.returncode != code or [node["state"] for node in found["nodes"]] != states) and found

    until(f"the status is {code}", obstacle)
    return found


def await_rounds(client: Any, what: str) -> None:
    wanted = int(client.get("count") or 0) + 30
    until(what, lambda: int(client.get("count") or 0) < wanted)


def stop(application: subprocess.Popen[bytes]) -> Any:
    """Stops the application, and returns its report."""
    application.terminate()
    assert application.wait(DEADLINE_S) == 0
    return json.loads((WORK / "application.log").read_text().splitlines()[-1])


def start_valkey(host: Host) -> None:
    (host.root / "sentinel.conf").write_text(f"sentinel monitor mymaster {host.address} 6379 1\n")
    replica = f"--port 6380 --replicaof {host.address} 6379 --dbfilename replica.rdb"
    parts = {"primary": "--repl-diskless-sync-delay 0", "replica": replica, "sentinel": "sentinel.conf --sentinel"}
    for name, options in parts.items():
        host.start(name, f"{VALKEY} {options} --protected-mode no", host.root)
    pings = f"for port in 6379 6380 26379; do redis-cli -h {host.address} -p $port ping; done"
    until("Valkey runs", lambda: failure_of("sh", "-ec", pings))


def start_cluster(hosts: list[Host], balancer: Host) -> None:
    for host in hosts:
        assert "warning" not in host.run(page("ringslot check"), SETUP / "hosts" / host.address)
    balancer.run(page("restart haproxy"), SETUP / "balancer")
    await_status(0, ["online"] * 3)
    await_balancer()


def await_balancer() -> None:
    until("the balancer serves", lambda: failure_of("redis-cli", "-e", "-u", url(), "--cacert", CA, "get", "count"))


def switch(valkey: Host) -> int:
    """Mirrors Valkey while the application writes to it, and stops both. Returns the application's rounds."""
    application, old = start("application", "node", APPLICATION, "old", valkey.address), redis.Redis(valkey.address)
    await_rounds(old, "Valkey has data to copy")
    variables, command = block("migrating", "redis+sentinel").strip().rsplit("\n", 1)
    mirror = start("mirror", "bash", "-ec", f"{variables}\nexec {command}", cwd=SETUP)
    log = WORK / "mirror.log"
    until("the mirror follows", lambda: mirror.poll() is None and not re.search("(?m)^following", log.read_text()))
    assert mirror.poll() is None
    await_rounds(connect(), "new writes arrive")
    rounds: int = stop(application)["rounds"]
    mirror.send_signal(signal.SIGINT)
    assert mirror.wait(DEADLINE_S) == 0
    run("bash", "-ec", f"{variables}\n{block('migrating', '--compare')}", cwd=SETUP)
    assert int(connect().get("count")) == connect().llen("bull:later:wait") == rounds
    valkey.crash()
    return rounds


def crash_the_primary(hosts: list[Host], old_rounds: int) -> None:
    # On a busy machine, the application's load can cause a warning. So the status 0 is awaited only while it is stopped.
    primary = await_status(0, ["online"] * 3)["nodes"][0]["address"]
    application = start("application", "node", APPLICATION, "new", url(), CA)
    await_rounds(connect(), "the application works at the one address")
    (victim,) = [host for host in hosts if primary == f"{host.address}:7000"]
    victim.crash()
    problems = await_status(1, ["online", "online", "failed"])["problems"]
    assert ("A node has failed", [primary]) in [(problem["title"], problem["places"]) for problem in problems], problems
    await_balancer()
    await_rounds(connect(), "the application goes on")
    victim.start_unit("ringslot")
    report = stop(application)
    await_status(0, ["online"] * 3)

    client = connect()
    jobs = {
        f"{side}-{number}"
        for side, rounds in [("old", old_rounds), ("new", report["rounds"])]
        for number in range(rounds)
    }
    assert client.smembers("done:now") == client.smembers("done:later") == jobs
    assert len(jobs) <= int(client.get("count")) <= len(jobs) + report["repeated"], report


def contents() -> dict[str, object]:
    """Returns the values of all keys that do not expire."""
    client = connect()
    readers = {
        "string": client.get,
        "hash": client.hgetall,
        "set": client.smembers,
        "list": lambda key: client.lrange(key, 0, -1),
        "zset": lambda key: client.zrange(key, 0, -1, withscores=True),
        "stream": client.xrange,
    }
    return {key: readers[client.type(key)](key) for key in client.scan_iter(count=1000) if client.ttl(key) == -1}


def back_up_and_restore(hosts: list[Host], balancer: Host) -> None:
    # The service has to find the remote in its own file.
    s3 = {name: os.environ.pop(name) for name in list(os.environ) if name.startswith("RCLONE_CONFIG_S3_")}
    hosts[0].run(block("production", "ringslot-backup.timer", **s3), SETUP / "backup")
    before = contents()
    for host in [*hosts, balancer]:
        host.reset()
    start_cluster(hosts, balancer)
    assert before and not contents()
    os.environ.update(s3)
    run("bash", "-ec", block("recovering", "login=") + block("recovering", "rclone lsf"), cwd=SETUP)
    assert contents() == before


def test(program: Path) -> None:
    *hosts, balancer, valkey = make_hosts(program)
    start_valkey(valkey)
    run("bash", "-ec", page("ringslot init"), cwd=WORK)
    start_cluster(hosts, balancer)
    crash_the_primary(hosts, switch(valkey))
    back_up_and_restore(hosts, balancer)
    run("bash", "-ec", block("scaling", "add-host 10.0.0.4"), cwd=SETUP)
    run("openssl", "verify", "-CAfile", CA, "-verify_ip", balancer.address, SETUP / "hosts/10.0.0.4/node.crt")


if __name__ == "__main__":
    main(test)
