"""Follows scaling.md and upgrading.md with their own commands, while a client writes: to several shards, and back."""

import json
import os
import re
import runpy
import signal
import subprocess
import sys
import threading
from functools import partial
from pathlib import Path
from typing import Any

import redis
from hosts import Host, make_hosts
from manual import block, example
from printed import Operator, commands
from sandbox import DEADLINE_S, WORK, failure_of, main, run, start, until

SETUP = WORK / "ringslot-setup"
STATUS = block("production", "ringslot status").strip()


class Writer:
    """Sets one new key after the other, and repeats a write that has failed."""

    def __init__(self, client: Any, count: int = 0) -> None:
        self.client, self.count = client, count
        self.errors: list[Exception] = []
        self.is_stopped = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()
        self.await_writes()

    def write(self) -> None:
        while not self.is_stopped.wait(0.01):
            try:
                self.client.set(f"key:{self.count}", self.count)
                self.count += 1
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                self.errors.append(error)

    def await_writes(self) -> None:
        wanted = self.count + 30
        until("the client writes", lambda: self.count < wanted and (self.count, self.errors[-1:]))

    def stop(self) -> int:
        """Returns the number of keys whose writes were acknowledged."""
        self.await_writes()
        self.is_stopped.set()
        self.thread.join()
        return self.count


def assert_has_keys(client: Any, count: int) -> None:
    pipeline = client.pipeline(transaction=False)
    for number in range(count):
        pipeline.get(f"key:{number}")
    assert pipeline.execute() == [b"%d" % number for number in range(count)]


def page(text: str, **variables: str) -> str:
    return block("scaling", text, **variables)


def operate(script: str) -> str:
    """Runs commands in the operator's shell."""
    return run("bash", "-ec", block("recovering", "login=") + script, cwd=SETUP)


def await_status(slots: list[int], replicas: int) -> list[str]:
    """Waits for the status OK, with primaries that have so many slots. Returns their addresses."""
    primaries: list[Any] = []

    def obstacle() -> object:
        command = f"{STATUS} --no-wait --json"
        done = subprocess.run(["bash", "-c", command], cwd=SETUP, capture_output=True, check=False)
        status = json.loads(done.stdout)
        primaries[:] = [node for node in status["nodes"] if node["role"] == "primary"]
        found = done.returncode, [node["slots"] for node in primaries], [node["state"] for node in status["nodes"]]
        return found != (0, slots, ["online"] * (len(slots) + replicas)) and status

    until(f"all is well with {slots} slots and {replicas} replicas", obstacle)
    return [node["address"] for node in primaries]


def at_the_balancer(database: int) -> Any:
    url, ca = (SETUP / "secrets/app.url").read_text().strip(), str(SETUP / "ca.crt")
    until("the balancer serves", lambda: failure_of("redis-cli", "-e", "-u", url, "--cacert", ca, "get", "a"))
    return redis.Redis.from_url(url, ssl_ca_certs=ca, db=database)


def cluster_client() -> Any:
    os.chdir(SETUP)
    Path("client.py").write_text(example("scaling", "python", "RedisCluster").text)
    return runpy.run_path("client.py", {"password": Path("secrets/app.password").read_text().strip()})["cluster"]


def mend_compaction_rule() -> None:
    """Makes a rule between two slots that nobody writes to, and finds and repairs it as the page says."""
    series = at_the_balancer(0).ts()
    for key in ["load", "load:avg"]:
        series.create(key)
    series.createrule("load", "load:avg", "avg", 60000)
    series.add("load", 1, 2)
    assert "(1 series)" in operate(STATUS)
    (SETUP / "rules.py").write_text(example("reference/options", "python", "key_slot").text)
    assert run(sys.executable, "rules.py", cwd=SETUP).split() == ["load", "load:avg"]
    operate(block("reference/options", "TS.DELETERULE"))
    assert "Compaction" not in operate(STATUS)
    series.add("load", 2, 4)


def upgrade(hosts: list[Host]) -> None:
    """Restarts the nodes as upgrading.md says. The new program is the one on the PATH."""
    primaries, status = await_status([16384], 2), block("upgrading", "ringslot status")
    login = status.partition("ringslot status")[0]
    for host in sorted(hosts, key=lambda host: f"{host.address}:7000" in primaries):
        host.run(block("upgrading", "systemctl restart"))
        member = block("upgrading", "is_member", restarted=host.address).strip()
        for probe in [status, f"{login}{member}:1"]:
            until("the node is back", partial(failure_of, "bash", "-ec", f"cd {SETUP}\n{probe}"))


def from_one_address(old: list[Host], new: list[Host], balancer: Host) -> None:
    run("bash", "-ec", block("production", "ringslot init"), cwd=WORK)
    for host in old:
        host.run(block("production", "ringslot check"), SETUP / "hosts" / host.address)
    await_status([16384], 2)
    balancer.run(block("production", "restart haproxy"), SETUP / "balancer")
    assert at_the_balancer(3).mset({"a": "1", "b": "2"})

    writer = Writer(at_the_balancer(0))
    upgrade(old)
    writer = Writer(cluster_client(), writer.stop())
    assert "CROSSSLOT" in operate("redis-cli -c -h 10.0.0.1 -p 7000 $login mget a b")
    mend_compaction_rule()
    primaries = await_status([16384], 2)
    replica = next(host.address for host in old if f"{host.address}:7000" not in primaries)
    operate(page("cluster failover", replica=replica))
    until("the replica takes over", lambda: await_status([16384], 2) != [f"{replica}:7000"])
    operator = Operator(SETUP, [*old, *new], balancer)
    assert "one-address off" in operator.refusal(page("add-shard"))
    operator.follow(page("one-address off"))
    assert operator.sent_to[-1].address == replica and len(operator.sent_to) == 3, "the primary restarts last"
    operator.follow(page("add-shard"))
    await_status([8192, 8192], 4)
    writer.await_writes()
    assert_has_keys(cluster_client(), writer.count)
    cli = "redis-cli -c -h 10.0.0.1 -p 7000 $login"
    replies = operate(f"{cli} ts.add load 60000 1; {cli} ts.get {{load}}:avg")
    assert replies.split() == ["60000", "0", "4"], replies

    operator.follow(page("remove-shard"))
    assert not any(host.services for host in new)
    await_status([16384], 2)
    operator.follow(page("one-address on"))
    assert_has_keys(at_the_balancer(0), writer.stop())
    assert at_the_balancer(3).mget("a", "b") == [b"1", b"2"]


def switch(name: str, urls: str, command: str, writer: Writer) -> int:
    """Runs a mirror until it follows, stops the writer and the mirror, and compares. Returns the number of keys."""
    mirror, log = start(name, "bash", "-ec", f"{urls}\nexec {command}"), WORK / f"{name}.log"
    until("the mirror follows", lambda: mirror.poll() is None and not re.search("(?m)^following", log.read_text()))
    count = writer.stop()
    mirror.send_signal(signal.SIGINT)
    assert mirror.wait(DEADLINE_S) == 0
    run("bash", "-ec", f"{urls}\n{page('--compare')}", cwd=WORK)
    return count


def add_a_fourth_shard(folder: Path, hosts: list[Host], writer: Writer) -> None:
    """Adds a host with two nodes to three shards, and rebalances the slots."""

    def on_6379(script: str) -> str:
        return run("bash", "-ec", script.replace(":7000", ":6379"), cwd=folder)

    def obstacle() -> object:
        status = json.loads(on_6379(f"{STATUS} --no-wait --json || true"))
        slots = [node["slots"] for node in status["nodes"] if node["role"] == "primary"]
        return (status["state"], len(status["nodes"]), slots) != ("ok", 8, [4096] * 4) and status

    hosts[3].reset()
    Operator(folder, hosts).follow(f"ringslot init add-shard {hosts[3].address}")
    until("four shards have equal shares", obstacle)
    on_6379(page("ringslot rebalance"))
    writer.await_writes()


def from_a_single_node(hosts: list[Host], added: Host, single: Host) -> None:
    (WORK / "old.password").write_text("secret")
    single.start("single", "ringslot --requirepass secret", single.root)
    folder, steps = WORK / "sharded", run("bash", "-ec", page("ringslot init --hosts"), cwd=WORK)
    for host in hosts:
        host.reset()
        host.run(commands(steps, "hosts/HOST"), folder / "hosts" / host.address)
    until("all is well", lambda: failure_of(*hosts[0].shell(commands(steps, "ringslot status"), folder)))

    old = redis.Redis(single.address, password="secret")
    urls, command = page("old.password").strip().rsplit("\n", 1)
    count = switch("mirror", urls, command, Writer(old))
    url = (folder / "secrets/app.url").read_text().strip()
    new = redis.RedisCluster.from_url(url, ssl_ca_certs=str(folder / "ca.crt"))
    assert len(new.get_primaries()) == 3
    assert_has_keys(new, count)
    writer = Writer(new, count)
    add_a_fourth_shard(folder, [*hosts, added], writer)
    assert_has_keys(old, switch("mirror-back", urls, page('"$old" --replace'), writer))


def test(program: Path) -> None:
    *hosts, balancer, single = make_hosts(program, [1, 2, 3, 4, 5, 6, 10, 20])
    from_one_address(hosts[:3], hosts[3:], balancer)
    from_a_single_node(hosts[:3], hosts[3], single)


if __name__ == "__main__":
    main(test)
