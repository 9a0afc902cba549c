"""Has a real Prometheus scrape a cluster with a password, and checks the metrics, the dashboard and the alert rules.

Each metric that the dashboards and alerts of redis_exporter use has to agree with INFO, as Prometheus has stored it.
"""

import base64
import json
import math
import re
import subprocess
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import redis
from sandbox import SOURCE, WORK, main, run, start, until

RULES = SOURCE / "deploy/monitoring/alerts.yaml"
DASHBOARD = SOURCE / "deploy/monitoring/dashboard.json"
MANUAL = "".join((SOURCE / "docs" / page).read_text() for page in ["manual/monitoring.md", "reference/metrics.md"])
PROMETHEUS = "127.0.0.1:9090"
# Three primaries, a replica of the first, and a witness. The admin port of each node is 1000 higher.
PORTS = [7000, 7001, 7002, 7003, 7004]
# A cluster of one node with the features that the others lack. The alert rules do not select its job.
FEATURES_PORT = 7005
PASSWORD = "secret"
# The values that Grafana gives its variables.
VARIABLES = {"$job": "ringslot|features", "$instance": ".*", "$__rate_interval": "1m", "$__range": "1h"}
# No node of this test has these at its end: they need TLS, sync commit, an adaptive policy, a standby,
# or a load or a failure at that moment.
ABSENT = {
    "ringslot_stalled_job_seconds",
    "ringslot_write_obstacle",
    "ringslot_standby",
    "ringslot_standby_lag_seconds",
    "ringslot_tls_certificate_remaining_seconds",
    "ringslot_loading_progress_ratio",
    "ringslot_replication_link_down_seconds",
    *(f"ringslot_sync_commit_{name}" for name in ["enabled", "leads", "term", "members", "member_info", "waiting"]),
    "ringslot_sync_commit_unknown_outcomes_total",
    *(f"ringslot_miss_ratio_{size}" for size in ["half", "now", "double", "quadruple"]),
    # node_exporter serves this one.
    "ringslot_backup_last_success_timestamp_seconds",
}
# These need long stops of all cores, which a busy machine causes.
BY_CHANCE = {f"ringslot_stop_cause_{name}_total" for name in ["stops", "seconds"]}

# The metrics without labels, after `redis_`, with their fields in INFO or CLUSTER INFO.
PLAIN = {
    "uptime_in_seconds": "uptime_in_seconds",
    "connected_clients": "connected_clients",
    "blocked_clients": "blocked_clients",
    "memory_used_bytes": "used_memory",
    "memory_max_bytes": "maxmemory",
    "memory_used_rss_bytes": "used_memory_rss",
    "memory_fragmentation_ratio": "mem_fragmentation_ratio",
    "mem_fragmentation_ratio": "mem_fragmentation_ratio",
    "total_system_memory_bytes": "total_system_memory",
    "keyspace_hits_total": "keyspace_hits",
    "keyspace_misses_total": "keyspace_misses",
    "net_input_bytes_total": "total_net_input_bytes",
    "net_output_bytes_total": "total_net_output_bytes",
    "expired_keys_total": "expired_keys",
    "evicted_keys_total": "evicted_keys",
    "connected_slaves": "connected_slaves",
    "commands_processed_total": "total_commands_processed",
    "connections_received_total": "total_connections_received",
    "rejected_connections_total": "rejected_connections",
    "cpu_sys_seconds_total": "used_cpu_sys",
    "cpu_user_seconds_total": "used_cpu_user",
    "latest_fork_seconds": "latest_fork_usec",
    "rdb_last_bgsave_status": "rdb_last_bgsave_status",
    "aof_enabled": "aof_enabled",
    "cluster_state": "cluster_state",
    "cluster_slots_fail": "cluster_slots_fail",
    "cluster_slots_pfail": "cluster_slots_pfail",
}
# By so much a metric may differ from INFO, which rounds.
ROUNDED = {"memory_fragmentation_ratio": 0.005, "mem_fragmentation_ratio": 0.005, "start_time_seconds": 1}
OF_INSTANCE = (
    "role redis_version redis_build_id redis_mode os maxmemory_policy tcp_port run_id process_id master_replid"
)

Series = tuple[str, frozenset[tuple[str, str]]]


def series(name: str, **labels: str) -> Series:
    return f"redis_{name}", frozenset(labels.items())


def expected(node: redis.Redis) -> Iterator[tuple[Series, float]]:
    """Yields what redis_exporter would make of a node's INFO."""
    text = node.execute_command("INFO", "everything") + node.execute_command("CLUSTER", "INFO")
    info = dict(line.split(":", 1) for line in text.splitlines() if ":" in line)
    yield series("up"), 1
    yield series("start_time_seconds"), float(info["server_time_usec"]) // 1e6 - float(info["uptime_in_seconds"])
    yield series("slowlog_length"), node.execute_command("SLOWLOG", "LEN")
    yield series("instance_info", **{label: info[label] for label in OF_INSTANCE.split()}), 1
    for name, field in PLAIN.items():
        yield series(name), 1 if info[field] == "ok" else float(info[field])
    if info["role"] == "slave":
        primary = {label: info[label] for label in ["master_host", "master_port"]}
        yield series("master_link_up", **primary), info["master_link_status"] == "up"
        yield series("master_last_io_seconds_ago", **primary), float(info["master_last_io_seconds_ago"])
        yield series("slave_info", read_only=info["slave_read_only"], **primary), 1
    for field, value in info.items():
        row = dict(pair.split("=", 1) for pair in value.split(",") if "=" in pair)
        kind, _, name = field.rpartition("_")
        if kind == "cmdstat":
            yield series("commands_total", cmd=name), float(row["calls"])
            yield series("commands_duration_seconds_total", cmd=name), float(row["usec"]) / 1e6
        elif kind == "errorstat":
            yield series("errors_total", err=name), float(row["count"])
        elif field == "latency_percentiles_usec_set":
            for percentile, us in row.items():
                yield series("latency_percentiles_usec", cmd=name, quantile=f"{float(percentile[1:])}"), float(us)
        elif field == "db0":
            yield series("db_keys", db=field), float(row["keys"])
            yield series("db_keys_expiring", db=field), float(row["expires"])
        elif field == "slave0":
            replica = {f"slave_{label}": row[label] for label in ["ip", "port", "state"]}
            yield series("connected_slave_offset_bytes", **replica), float(row["offset"])
            yield series("connected_slave_lag_seconds", **replica), float(row["lag"])


def query(expression: str) -> list[dict[str, Any]]:
    url = f"http://{PROMETHEUS}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
    with urllib.request.urlopen(url) as response:
        return list(json.load(response)["data"]["result"])


def stored(instance: str) -> dict[Series, float]:
    found = {}
    for one in query(f'{{instance="{instance}"}}'):
        labels = {name: value for name, value in one["metric"].items() if name not in ["job", "instance"]}
        # Prometheus 3 writes 50 as 50.0, and Prometheus 2 does not.
        if "quantile" in labels:
            labels["quantile"] = str(float(labels["quantile"]))
        found[labels.pop("__name__"), frozenset(labels.items())] = float(one["value"][1])
    return found


def disagreements(node: redis.Redis, port: int) -> list[str]:
    """Returns the metrics of a new scrape that do not lie between what INFO says before it and after it."""
    instance = f"127.0.0.1:{port}"
    before, asked = dict(expected(node)), time.time()
    until("the next scrape", lambda: not query(f'timestamp(up{{instance="{instance}"}}) > {asked}'))
    found, after = stored(instance), dict(expected(node))
    wrong = []
    for key, value in before.items():
        low, high = sorted([value, after.get(key, value)])
        slack = ROUNDED.get(key[0].removeprefix("redis_"), 1e-9)
        if not low - slack <= found.get(key, math.nan) <= high + slack:
            wrong.append(f"{key}: {found.get(key)} is not from {low} to {high}")
    return wrong


def scrape(port: int) -> str:
    login = {"Authorization": "Basic " + base64.b64encode(f"default:{PASSWORD}".encode()).decode()}
    with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}/metrics", headers=login)) as response:
        return str(response.read().decode())


def connect(port: int) -> redis.Redis:
    node = redis.Redis("127.0.0.1", port, password=PASSWORD, decode_responses=True)
    node.set_response_callback("INFO", lambda text, **_: text)
    return node


def obstacle(look: Callable[[], object]) -> object:
    """Returns what `look` does, or its error while a server is starting."""
    try:
        return look()
    except (OSError, redis.RedisError) as error:
        return error


def start_cluster(program: Path) -> list[subprocess.Popen[bytes]]:
    """Starts the nodes, with the user of the manual."""
    (user,) = re.findall(r"^user prometheus .*", MANUAL, re.MULTILINE)
    processes = []
    for port in PORTS:
        (WORK / str(port)).mkdir()
        lines = [f"port {port}", f"admin-port {port + 1000}", "cores 2", "cluster-enabled yes", "appendonly yes"]
        lines += ["min-active-cores all", f"cluster-witness {'yes' if port == PORTS[4] else 'no'}"]
        lines += [f"requirepass {PASSWORD}", f"masterauth {PASSWORD}", "repl-diskless-sync-delay 0", user]
        (WORK / f"{port}.conf").write_text("\n".join([*lines, "maxmemory 1gb", "slowlog-log-slower-than -1"]))
        processes.append(start(str(port), program, WORK / f"{port}.conf", cwd=WORK / str(port)))
    nodes = [connect(port) for port in PORTS]
    until("the nodes run", lambda: obstacle(lambda: not all(node.ping() for node in nodes)))
    for node, slots in zip(nodes, [(0, 5460), (5461, 10922), (10923, 16383)], strict=False):
        node.execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
        node.execute_command("CLUSTER", "MEET", "127.0.0.1", PORTS[3])
    nodes[4].execute_command("CLUSTER", "MEET", "127.0.0.1", PORTS[3])
    primary = nodes[0].execute_command("CLUSTER", "MYID")
    until(
        "the replica follows", lambda: obstacle(lambda: not nodes[3].execute_command("CLUSTER", "REPLICATE", primary))
    )
    until("all are ready", lambda: [port for port in PORTS if "\nringslot_ready 1" not in scrape(port + 1000)])
    return processes


def start_features(program: Path) -> None:
    """Starts a node with sync commit, compression and an adaptive policy."""
    (WORK / "features").mkdir()
    lines = [f"port {FEATURES_PORT}", f"admin-port {FEATURES_PORT + 1000}", "cores 1", f"requirepass {PASSWORD}"]
    lines += ["cluster-enabled yes", "appendonly yes", "sync-commit yes", "value-compression yes", "maxmemory 100mb"]
    (WORK / "features.conf").write_text("\n".join([*lines, "maxmemory-policy allkeys-adaptive"]))
    start("features", program, WORK / "features.conf", cwd=WORK / "features")
    node = connect(FEATURES_PORT)
    until("the node runs", lambda: obstacle(lambda: not node.ping()))
    node.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    until("the node serves", lambda: obstacle(lambda: not node.set("key", "value")))


def wait_and_miss() -> list[str]:
    """Lets a client wait and miss. Returns the queries of the dashboard that have no data."""
    node = connect(FEATURES_PORT)
    node.client_pause(20, all=False)
    node.set("key", "value")
    node.mget([f"{{key}}{number}" for number in range(1000)])
    return without_data()


def check_the_user_monitor() -> None:
    """redis_exporter and redis-py read the slow log as the user of `init`, whose entries name a user and have no value."""
    node, page = connect(FEATURES_PORT), (SOURCE / "docs/manual/production.md").read_text()
    (rules,) = re.findall(r"^user monitor on #SECRET (.*)", page, re.MULTILINE)
    assert rules in (SOURCE / "deploy/helm/ringslot/templates/_secrets.tpl").read_text(), "the chart has the same user"
    node.execute_command("ACL", "SETUSER", "monitor", "on", ">pw", *rules.split())
    node.execute_command("ACL", "SETUSER", "shop", "on", ">pw", "~*", "+@all")
    shop, monitor = (redis.Redis(port=FEATURES_PORT, username=user, password="pw") for user in ["shop", "monitor"])
    node.config_set("slowlog-log-slower-than", 0)
    shop.set("key", "private")
    node.config_set("slowlog-log-slower-than", -1)
    for reader, command in [(shop, b"SET key private"), (monitor, b"SET ... (2 more arguments)")]:
        assert (command, b"(user shop)") in [(one["command"], one["client_name"]) for one in reader.slowlog_get()]
    options = [f"-redis.addr=127.0.0.1:{FEATURES_PORT}", "-redis.user=monitor", "-redis.password=pw"]
    start("exporter", "prometheus-redis-exporter", *options, "-web.listen-address=127.0.0.1:9121")
    until("redis_exporter has the slow log", lambda: obstacle(lambda: "\nredis_slowlog_last_id" not in scrape(9121)))
    assert "level=error" not in (WORK / "exporter.log").read_text()


def start_prometheus() -> None:
    job = {
        "job_name": "ringslot",
        "basic_auth": {"username": "prometheus", "password": "PASSWORD"},
        "static_configs": [{"targets": [f"127.0.0.1:{port + 1000}" for port in PORTS]}],
    }
    features = {
        "job_name": "features",
        "basic_auth": {"username": "default", "password": PASSWORD},
        "static_configs": [{"targets": [f"127.0.0.1:{FEATURES_PORT + 1000}"]}],
    }
    times = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    file = WORK / "prometheus.yml"
    file.write_text(json.dumps({"global": times, "rule_files": [str(RULES)], "scrape_configs": [job, features]}))
    run("promtool", "check", "config", file)
    options = [f"--config.file={file}", f"--storage.tsdb.path={WORK}/tsdb", f"--web.listen-address={PROMETHEUS}"]
    start("prometheus", "prometheus", *options)


def give_figures(node: redis.Redis) -> None:
    """Makes the counters of the first shard differ from 0, and from each other."""
    for number in range(20):
        node.set(f"{{b}}{number}", "value", ex=1000 if number < 7 else None)
    for number in range(25):
        node.get(f"{{b}}{number}")
    for number in range(3):
        node.set(f"{{b}}short{number}", "value", px=1)
    assert isinstance(obstacle(lambda: node.incr("{b}0")), redis.ResponseError)
    node.config_set("slowlog-log-slower-than", 0)
    node.config_set("slowlog-log-slower-than", -1)
    node.client_setname("operator")


def dashboard_queries() -> Iterator[str]:
    dashboard = json.loads(DASHBOARD.read_text())
    found = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    for variable in dashboard["templating"]["list"]:
        found += re.findall(r"label_values\((.*), \w+\)", variable["query"])
    for expression in found:
        yield re.sub(r"\$\w+", lambda variable: VARIABLES[variable[0]], expression)


def without_data() -> list[str]:
    return [one for one in dashboard_queries() if all(math.isnan(float(it["value"][1])) for it in query(one))]


def alerts() -> set[tuple[str, int]]:
    """Returns the alerts that are pending or fire, with the ports of their nodes."""
    return {(one["metric"]["alertname"], int(one["metric"]["instance"][-4:]) - 1000) for one in query("ALERTS")}


def test(program: Path) -> None:
    start_prometheus()
    processes = start_cluster(program)
    start_features(program)
    first, replica, blocked = connect(PORTS[0]), connect(PORTS[3]), connect(PORTS[0]).connection_pool.get_connection()
    give_figures(first)
    blocked.send_command("BLPOP", "{b}empty", 0)
    until("all nodes are scraped", lambda: obstacle(lambda: len(query("redis_up == 1")) <= len(PORTS)))

    # Memory and the seconds since a message go up and down, so a scrape can lie outside of both looks.
    for node, port in [(first, PORTS[0]), (replica, PORTS[3])]:
        until(f"the metrics of {port} agree with INFO", partial(disagreements, node, port + 1000))
        checked = subprocess.run(["promtool", "check", "metrics"], input=scrape(port + 1000), text=True, check=False)
        assert checked.returncode == 0
    until("each query of the dashboard has data", wait_and_miss)
    check_the_user_monitor()
    named = set(re.findall(r"\b(?:redis|ringslot)_\w+", RULES.read_text() + MANUAL))
    served = {one["metric"]["__name__"] for one in query('{job="ringslot"}')}
    absent = named - served - {"redis_exporter", "redis_mode", "ringslot_command_duration_seconds"} - BY_CHANCE
    assert absent == ABSENT, absent ^ ABSENT
    own = {re.sub("_(bucket|sum|count)$", "", name) for name in served if name.startswith("ringslot_")}
    assert not [name for name in own if f"`{name}`" not in MANUAL], "the manual has all our metrics"

    alone = {("RingslotShardWithoutReplica", port) for port in PORTS[1:3]}
    until("the alerts name the shards without a replica, and not the witness", lambda: alerts() ^ alone)
    first.config_set("min-replicas-to-write", 2)
    until("an alert tells of the refusals", lambda: alerts() ^ (alone | {("RingslotWritesStop", PORTS[0])}))
    assert query('ALERTS{cause="NOREPLICAS", severity="critical"}')
    run("promtool", "test", "rules", SOURCE / "tests/deploy/write_alerts.yaml")
    processes[0].kill()
    replica.execute_command("CLUSTER", "FAILOVER", "TAKEOVER")
    failed = {("RingslotDown", PORTS[0]), ("RingslotFailover", PORTS[3]), ("RingslotShardWithoutReplica", PORTS[3])}
    until("the alerts tell of the failover", lambda: alerts() ^ (alone | failed))


if __name__ == "__main__":
    main(test)
