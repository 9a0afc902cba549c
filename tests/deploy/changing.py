"""Changes a running set-up by the guide, and by the steps that `ringslot init` prints: a cache beside a queue, other hosts, a standby.

With RINGSLOT_SET_UP=0.8 or 0.9, it begins with the directory that this release has written.
"""

import os
import re
import shutil
from pathlib import Path
from typing import Any

import redis
from growing import Writer, assert_has_keys
from hosts import Host, make_hosts
from manual import block
from printed import Operator
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from sandbox import SOURCE, WORK, failure_of, main, run, until

SETUP = WORK / "ringslot-setup"
SAMPLES = SOURCE / "tests/tests/operations/init"


def page(text: str) -> str:
    return block("scaling", text)


def connect(url: str) -> Any:
    """Returns a client of an application, when its URL serves."""
    ca = str(SETUP / "ca.crt")
    until("the balancer serves", lambda: failure_of("redis-cli", "-e", "-u", url, "--cacert", ca, "get", "a"))
    # On a busy machine, the checks of the load balancer may fail and close a connection. An error reply is not retried.
    return redis.Redis.from_url(url, ssl_ca_certs=ca, retry=Retry(ConstantBackoff(0.5), 60))


def url_of(secrets: str) -> str:
    return (SETUP / secrets / "app.url").read_text().strip()


def as_admin(host: Host, port: int, secrets: str) -> Any:
    password, ca = (SETUP / secrets / "admin.password").read_text().strip(), str(SETUP / "ca.crt")
    return redis.Redis(host.address, port, username="admin", password=password, ssl=True, ssl_ca_certs=ca)


def set_up(hosts: list[Host], balancer: Host) -> None:
    if release := os.environ.get("RINGSLOT_SET_UP"):
        parts = re.split(r"(?m)^==> (.*) <==\n", (SAMPLES / f"{release}.txt").read_text())[1:]
        for name, text in zip(parts[::2], parts[1::2], strict=True):
            (SETUP / name).parent.mkdir(parents=True, exist_ok=True)
            (SETUP / name).write_text(text)
    else:
        run("bash", "-ec", block("production", "ringslot init"), cwd=WORK)
    for host in hosts:
        host.run(block("production", "ringslot check"), SETUP / "hosts" / host.address)
    balancer.run(block("production", "restart haproxy"), SETUP / "balancer")
    until("all is well", lambda: Operator(SETUP, hosts).problems(block("production", "ringslot status")))


def a_full_cache_refuses_no_job(operator: Operator, host: Host) -> None:
    queue = connect(url_of("secrets"))
    queue.set("session", "alive", ex=3600)
    assert "add up to 90%" in operator.refusal(page("--cache").replace("--first-maxmemory 50%", ""))
    assert "more than 90%" in operator.refusal("ringslot init apply --maxmemory 1mb")
    before = as_admin(host, 7000, "secrets").info("memory")["maxmemory"]
    operator.follow(page("--cache"))
    assert round(70 * as_admin(host, 7000, "secrets").info("memory")["maxmemory"] / before) == 50

    as_admin(host, 7100, "secrets/cache").config_set("maxmemory", "45%")
    assert "may be 80% at most" in operator.refusal(page("apply"))

    # A fifth of this machine would take too long to fill.
    as_admin(host, 7100, "secrets/cache").config_set("maxmemory", "8mb")
    queue, cache = connect(url_of("secrets")), connect(url_of("secrets/cache"))
    for job in range(100):
        cache.mset({f"page:{job}:{part}": os.urandom(16_000) for part in range(10)})
        queue.zadd("jobs", {job: job})
    assert 0 < cache.dbsize() < 600 and queue.zcard("jobs") == 100
    assert queue.get("session") == b"alive" and not cache.exists("session")
    assert (cache.info("persistence")["aof_enabled"], queue.info("persistence")["aof_enabled"]) == (0, 1)
    cache.flushdb()
    with_other_password = url_of("secrets").replace(":6379", ":6479")
    assert "WRONGPASS" in failure_of("redis-cli", "-e", "-u", with_other_password, "--cacert", SETUP / "ca.crt", "ping")


def a_cache_outlasts_the_loss_of_all_its_nodes(hosts: list[Host]) -> None:
    assert connect(url_of("secrets/cache")).set("a", "1")
    for host in hosts:
        host.services["ringslot@cache"].kill()
    for host in hosts:
        host.run("systemctl restart ringslot@cache")
    assert connect(url_of("secrets/cache")).get("a") is None


def assert_members(hosts: list[Host]) -> None:
    """Both instances have exactly these hosts, also in the files from which their nodes start again."""
    for port, secrets, file in [(7000, "secrets", "ringslot.conf"), (7100, "secrets/cache", "cache.conf")]:
        wanted = {f"{host.address}:{port}" for host in hosts}
        for host in hosts:
            assert set(as_admin(host, port, secrets).cluster("nodes")) == wanted
            (line,) = re.findall(r"(?m)^cluster-join (.*)", (host.root / "etc/ringslot" / file).read_text())
            assert set(line.strip('"').split()) == wanted


def a_node_that_cannot_write_its_file_changes_no_other(hosts: list[Host]) -> None:
    operator, file = Operator(shutil.copytree(SETUP, WORK / "copy"), hosts), "/etc/ringslot/ringslot.conf"
    operator.run("ringslot init add-host 10.0.0.5")
    hosts[2].run(f"mv {file} {file}.away; mkdir {file}")
    assert "have their former values" in operator.refusal(page("apply"))
    hosts[2].run(f"rmdir {file}; mv {file}.away {file}")
    assert_members(hosts)


def no_empty_cluster_takes_the_place_of_an_instance(hosts: list[Host]) -> None:
    """Exchanges all hosts of the cache at once, while the first instance keeps its fourth one."""
    operator = Operator(shutil.copytree(SETUP, WORK / "exchanged"), hosts)
    operator.run("rm hosts/10.0.0.4/cache.conf")
    for old, new in [(1, 5), (2, 10), (3, 6)]:
        operator.run(f"ringslot init add-host 10.0.0.{new} --replace 10.0.0.{old}")
    assert "No running member of the instance cache" in operator.refusal(page("apply"))


def hosts_come_and_go(operator: Operator, hosts: list[Host]) -> int:
    """Returns the number of keys that a client has written meanwhile."""
    writer = Writer(connect(url_of("secrets")))
    outdated = Operator(shutil.copytree(SETUP, WORK / "outdated"), hosts)
    a_node_that_cannot_write_its_file_changes_no_other(hosts[:3])
    operator.follow(page("add-host 10.0.0.4"))
    operator.apply()
    assert "has no file for it" in outdated.refusal(page("apply"))
    no_empty_cluster_takes_the_place_of_an_instance(hosts)
    assert_members(hosts[:4])
    operator.follow(page("remove-host"))
    assert not hosts[0].services
    assert_members(hosts[1:4])
    hosts[1].crash()
    operator.follow(page("--replace 10."))
    assert_members(hosts[2:])
    count = writer.stop()
    assert_has_keys(connect(url_of("secrets")), count)
    assert connect(url_of("secrets/cache")).set("a", "1")
    return count


def a_standby_takes_over(source: list[Host], standby: list[Host], count: int) -> None:
    *hosts, balancer = standby
    old_urls = url_of("secrets"), url_of("secrets/cache")
    operator = Operator(SETUP, hosts, balancer)
    operator.follow(block("migrating", "add-standby"))
    queue, cache = (connect(url.replace("@10.0.0.10:", f"@{balancer.address}:")) for url in old_urls)
    count = Writer(connect(old_urls[0]), count).stop()
    until("the standby has the last write", lambda: not queue.exists(f"key:{count - 1}"))
    try:
        queue.set("a", "1")
    except redis.ReadOnlyError:
        pass
    else:
        raise AssertionError("an application has written to the standby")

    for host in source:
        host.crash()
    assert "Promoted." in operator.run(block("migrating", "ringslot promote"))
    assert_has_keys(queue, Writer(queue, count).stop())
    assert queue.zrange("jobs", 0, -1) == [b"%d" % job for job in range(100)] and queue.ttl("session") > 0
    assert cache.set("a", "2")


def test(program: Path) -> None:
    *hosts, balancer = make_hosts(program, [1, 2, 3, 4, 5, 10])
    standby = [Host(number, region=1) for number in [1, 2, 3, 10]]
    set_up(hosts[:3], balancer)
    operator = Operator(SETUP, hosts, balancer)
    a_full_cache_refuses_no_job(operator, hosts[0])
    a_cache_outlasts_the_loss_of_all_its_nodes(hosts[:3])
    a_standby_takes_over([*hosts, balancer], standby, hosts_come_and_go(operator, hosts))


if __name__ == "__main__":
    main(test)
