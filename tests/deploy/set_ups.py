"""Runs set-ups on hosts with addresses of their own: those of `ringslot init`, by its printed steps, and the manual's recipe for one address."""

import base64
import json
import re
import secrets
import ssl
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import redis
from hosts import Host, make_hosts
from manual import block, example
from printed import Operator, commands
from sandbox import SOURCE, WORK, failure_of, main, run, until


def set_up(hosts: dict[str, Host], folder: Path, options: str, roles: list[str]) -> str:
    """Starts the nodes, and waits until all is well with these roles. Returns the printed steps."""
    steps = run("ringslot", "init", "--hosts", ",".join(hosts), "--to", folder, *options.split())
    for name, host in hosts.items():
        host.reset()
        # Debian gives a host's own name a loopback address.
        names = host.root / "etc/hosts"
        names.write_text(names.read_text().replace(f"{host.address} ", "127.0.1.1 "))
        assert "warning" not in host.run(commands(steps, "hosts/HOST"), folder / "hosts" / name)
    status = host.shell(commands(steps, "ringslot status") + " --no-wait --json | tee status; exit $PIPESTATUS", folder)

    def other_nodes() -> object:
        nodes = [(node["role"], node["state"]) for node in json.loads((folder / "status").read_text())["nodes"]]
        return nodes != [(role, "online") for role in roles] and nodes

    until(f"all is well with {options}", lambda: failure_of(*status) or other_nodes())
    return steps


def a_witness_and_a_balancer_on_a_host(hosts: list[Host]) -> None:
    folder, options = WORK / "witness", "--replicas 1 --one-address 10.0.0.2 --tls"
    steps = set_up({host.address: host for host in hosts}, folder, options, ["primary", "replica", "witness"])
    hosts[1].run(commands(steps, "HAProxy"), folder / "balancer")
    url, ca = (folder / "secrets/app.url").read_text().strip(), str(folder / "ca.crt")
    until("the balancer serves", lambda: failure_of("redis-cli", "-e", "-u", url, "--cacert", ca, "set", "count", "0"))
    for count in range(1, 4):
        assert redis.Redis.from_url(url, ssl_ca_certs=ca).incr("count") == count
    for refused in ["flushall", "config get masterauth", "acl setuser app +@all"]:
        assert "NOPERM" in failure_of("redis-cli", "-e", "-u", url, "--cacert", ca, *refused.split())
    client = redis.Redis.from_url(url, ssl_ca_certs=ca)
    before = client.info("all")
    checks = before["cmdstat_quit"]["calls"]
    until("HAProxy has checked again", lambda: client.info("all")["cmdstat_quit"]["calls"] < checks + 3)
    assert client.info("all").get("errorstat_NOAUTH") == before.get("errorstat_NOAUTH"), "health checks are no errors"
    assert "NOAUTH" in failure_of("redis-cli", "-e", "-u", "rediss://10.0.0.2", "--cacert", ca, "get", "count")

    strict = ssl.create_default_context(cafile=ca)
    strict.verify_flags |= ssl.VERIFY_X509_STRICT
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=strict))
    login = b"monitor:" + (folder / "secrets/monitor.password").read_bytes().strip()
    browser.addheaders = [("Authorization", "Basic " + base64.b64encode(login).decode())]
    assert len(json.load(browser.open("https://10.0.0.1:9121/api/nodes"))["nodes"]) == 3
    assert b"\nringslot_witness 1" in browser.open("https://10.0.0.3:9121/metrics").read()
    mistakes_are_undone(hosts[0], folder, redis.Redis.from_url(url, ssl_ca_certs=ca))


def mistakes_are_undone(host: Host, folder: Path, application: redis.Redis) -> None:
    """Runs the guide's commands after a FLUSHALL and after a bad deploy, while an application writes."""
    login = "export REDISCLI_AUTH=$(cat secrets/admin.password)\n"
    undo_flush = block("recovering", "--before-flush")
    application.mset({f"key:{number}": number for number in range(1000)})
    flush = "for h in 10.0.0.1 10.0.0.2; do redis-cli -h $h -p 7000 --tls --cacert ca.crt --user admin flushall; done"
    assert "OK" in host.run(login + flush, folder) and application.dbsize() == 0
    with ThreadPoolExecutor() as pool:
        restore, writes = pool.submit(host.run, login + undo_flush, folder), 0
        while writes == 0 or not restore.done():
            writes += 1
            assert application.incr("meanwhile") == writes
        restore.result()
    assert application.mget(f"key:{number}" for number in range(1000)) == [b"%d" % number for number in range(1000)]

    connections = application.connection_pool
    options: dict[str, Any] = connections.connection_kwargs | {"db": 5}
    carts = redis.Redis(connection_pool=redis.ConnectionPool(connections.connection_class, **options))
    carts.mset({"cart:1": "good", "session:1": "open"})
    moment = int(time.time()) + 1
    until("the next second has passed", lambda: time.time() < moment + 1)
    carts.mset({"cart:1": "bad", "session:1": "ended"})
    dry_run = (
        login + undo_flush.splitlines()[0] + "\n" + block("recovering", "--at 14:02").replace("14:02", f"@{moment}")
    )
    for script, cart in [(dry_run, b"bad"), (dry_run.replace("--dry-run", ""), b"good")]:
        host.run(script, folder)
        assert carts.mget("cart:1", "session:1") == [cart, b"ended"]


def three_shards_with_names_outlast_a_host(hosts: list[Host]) -> None:
    folder = WORK / "shards"
    named = {f"host{number}.example": host for number, host in enumerate(hosts, 1)}
    set_up(named, folder, "--shards 3", ["primary", "replica"] * 3)
    each_shard = 'for key in a b c; do test "$(redis-cli -c -u "$(cat secrets/app.url)" {})" = {}; done'
    until("all shards serve", lambda: failure_of(*hosts[0].shell(each_shard.format("set $key 1", "OK"), folder)))
    in_sync = """export REDISCLI_AUTH=$(cat secrets/monitor.password)
        for node in '-h 10.0.0.'{1,2,3}' -p '{6379,6380}; do redis-cli --user monitor $node info | grep sync_commit_members:2; done"""
    until("all replicas are in sync", lambda: failure_of(*hosts[0].shell(in_sync, folder)))
    views = hosts[0].run(in_sync.replace("info | grep sync_commit_members:2", "cluster nodes"), folder)
    assert views.count(" 10.0.0.") == 6 * 6, views
    hosts[2].crash()
    until("all keys are back", lambda: failure_of(*hosts[0].shell(each_shard.format("get $key", "1"), folder)))


def a_lost_quorum_is_recovered(hosts: list[Host]) -> None:
    """Follows recovering.md on a replica, whose min-sync-replicas must not stand in the way."""
    folder, named = WORK / "quorum", {host.address: host for host in hosts}
    steps = set_up(named, folder, "", ["primary", "replica", "replica"])
    password = (folder / "secrets/admin.password").read_text().strip()

    def ask(host: Host, command: str) -> str:
        login = ["--user", "admin", "--pass", password, "--no-auth-warning"]
        return run("redis-cli", "-c", "-h", host.address, *login, *command.split()).strip()

    last = next(host for host in hosts if "role:slave" in ask(host, "info"))
    lost = [host for host in hosts if host is not last]
    until("all copies are in sync", lambda: "sync_commit_members:3" not in ask(last, "info"))
    assert ask(last, "incr count") == "1"
    ids = [ask(host, "cluster myid") for host in lost]
    for host in lost:
        host.crash()
    until("the quorum is lost", lambda: "cluster_state:fail" not in ask(last, "cluster info"))
    for command in [
        "config set sync-commit no",
        "config rewrite",
        "cluster sync off force",
        "cluster failover takeover",
    ]:
        assert ask(last, command) == "OK", command
    until("the last node serves", lambda: ask(last, "incr count") != "2")
    assert [ask(last, f"cluster forget {one}") for one in ids] == ["OK", "OK"]
    for host in lost:
        host.reset()
        host.run(commands(steps, "hosts/HOST"), folder / "hosts" / host.address)
    until("all is well", lambda: failure_of(*last.shell(commands(steps, "ringslot status"), folder)))
    for host in hosts:
        assert [ask(host, "config set sync-commit yes"), ask(host, "config rewrite")] == ["OK", "OK"]
    until("sync commit is on", lambda: not re.search("(?s)commit_enabled:1.*commit_members:3", ask(last, "info")))
    until("the shard serves", lambda: ask(last, "incr count") != "3")


def the_recipe_for_one_address_works(hosts: list[Host]) -> None:
    of_node = "".join(example("reference/by-hand", "conf", text).text for text in ["cluster-shards 1", "plain-port"])
    of_balancer = example("reference/clients", "haproxy", "bind").text
    for host in hosts:
        host.reset()
    of_node = of_node.replace("SECRET", secrets.token_hex(32))
    for host in hosts:
        (host.root / "etc/ringslot/ringslot.conf").write_text(of_node)
        host.start_unit("ringslot")
    shipped = (SOURCE / "deploy/haproxy.cfg").read_text().splitlines(keepends=True)
    (hosts[1].root / "etc/haproxy/haproxy.cfg").write_text("".join(shipped[:-4]) + of_balancer)
    hosts[1].start_unit("haproxy")
    ask = hosts[0].shell("redis-cli -h 10.0.0.2 -a PASSWORD info | grep sync_commit_members:3")
    until("the recipe has three copies behind one address", lambda: failure_of(*ask))
    assert redis.Redis("10.0.0.2", password="PASSWORD", db=3).mset({"a": "1", "b": "2"})


def a_new_host_fills_the_gap_in_another_shard(hosts: list[Host]) -> None:
    """The cluster itself moves a replica only after a shard has lost its last one."""
    folder = WORK / "six"
    steps = set_up({host.address: host for host in hosts[:6]}, folder, "--shards 3", ["primary", "replica"] * 3)
    operator = Operator(folder, hosts)
    operator.follow("ringslot init add-host 10.0.0.7")
    operator.apply()

    def shards() -> list[list[str]]:
        status = operator.run(commands(steps, "ringslot status") + " --no-wait --json || true")
        found: dict[int, list[str]] = {}
        for node in json.loads(status)["nodes"]:
            found.setdefault(node["shard"], []).append(node["address"].partition(":")[0])
        return sorted(found.values(), key=len)

    until("the new node is a replica", lambda: [len(shard) for shard in shards()] != [2, 2, 3])
    operator.follow(f"ringslot init remove-host {shards()[0][0]}")
    assert [len(shard) for shard in shards()] == [2, 2, 2] and "becomes a replica of" in operator.output


def test(program: Path) -> None:
    seven = make_hosts(program, range(1, 8))
    hosts = seven[:3]
    set_up({hosts[1].address: hosts[1]}, WORK / "single", "--tls", ["primary"])
    a_witness_and_a_balancer_on_a_host(hosts)
    three_shards_with_names_outlast_a_host(hosts)
    a_lost_quorum_is_recovered(hosts)
    the_recipe_for_one_address_works(hosts)
    set_up({host.address: host for host in hosts}, WORK / "three", "--no-sync-commit", ["primary"] + ["replica"] * 2)
    a_new_host_fills_the_gap_in_another_shard(seven)


if __name__ == "__main__":
    main(test)
