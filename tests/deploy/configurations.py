"""Starts every configuration of the manual, with the text of its page: `configurations.py RINGSLOT [PAGE.md:LINE]`.

manual.py finds the configurations. A block that is fenced as `conf`, and values for the chart, need no entry here.
Any other configuration fails the test until STARTERS names it. Each is started in namespaces of its own, several at a time.
"""

import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import starters
from hosts import make_hosts
from manual import Example, configurations, is_configuration, pages, parse
from sandbox import main

# A function that starts a configuration, or the program of this folder that does so among its other steps.
Starter = Callable[[Example], None] | str

# A page, a text that only one of its configurations has, and the starter.
STARTERS: list[tuple[str, str, Starter]] = [
    ("reference/storage", "BACKUP_OPTIONS=", "backups.py"),
    ("reference/storage", "user backup on", "backups.py"),
    ("migrating", "ringslot /etc/redis/redis.conf", starters.with_the_file_of_redis),
    ("reference/clients", "--cluster-core-ports", starters.core_ports),
    ("reference/by-hand", "cluster-announce-ip", starters.first_cluster),
    ("reference/by-hand", "--daemonize", "units.py"),
    ("reference/by-hand", "cluster-witness", starters.witness),
    ("reference/by-hand", "plain-port", "set_ups.py"),
    *(
        ("scaling", text, "growing.py")
        for text in ["--hosts", "add-shard", "remove-shard", "address off", "address on"]
    ),
    *(
        ("scaling", text, "changing.py")
        for text in ["apply", "add-host 10.0.0.4", "remove-host", "--replace", "--cache"]
    ),
    ("migrating", "add-standby", "changing.py"),
    ("rotating", "--take-secrets", "rotating.py"),
    ("start", "ringslot --port", starters.first_node),
    ("start", "useradd", starters.service),
    ("start", "docker run --name", starters.container),
    ("start", "docker run ...", starters.container),
    ("start", "services:", "replacement.py"),
    ("start", "docker compose up", "replacement.py"),
    ("reference/install", "deploy/six-nodes.yaml", "compose.py"),
    ("monitoring", "scrape_configs", starters.prometheus),
    ("reference/clients", "server node1", "set_ups.py"),
    ("recovering", "--daemonize yes --client", "rotating.py"),
    ("persistence", "--dir old", starters.files_set_aside),
    ("production", "ringslot init --hosts", "production.py"),
    # A test of the suite `init` compares this file with what the command writes.
    ("production", "tls-plain-port", "production.py"),
    ("reference/access", "tls-port 7000", starters.created_cluster),
    ("reference/access", "PASSWORD-OF-NODE", starters.created_cluster),
    ("reference/access", "--tls-port", starters.tls),
    ("reference/clients", "sentinel monitor", starters.sentinel),
    ("recovering", "--daemonize yes --user", "rotating.py"),
]
# The nodes mostly wait for each other.
AT_A_TIME = 6


def starter_of(one: Example) -> Starter | None:
    for page, text, starter in STARTERS:
        if page == one.page and text in one.text:
            return starter
    if one.form == "conf":
        return starters.any_lines
    return starters.chart if "--set" in one.text else None


def a_new_configuration_is_noticed() -> None:
    for text in [
        "\n\n    maxmemory 1gb\n",
        "```text\nappendonly yes\n```",
        "```\nsentinel monitor a 10.0.0.1 6379 2\n```",
        "1. Start it:\n\n   ```sh\n   ringslot --port 1\n   ```",
        "```sh\n/usr/bin/ringslot \\\n    a.conf\n```",
        "```yaml\nshards: 2\n```",
        "Run `ringslot --port 1`.",
    ]:
        (one,) = parse("new", text)
        assert is_configuration(one) and not starter_of(one), text


def each_has_a_starter(found: list[Example]) -> None:
    missing = [str(one) for one in found if not starter_of(one)]
    assert not missing, f"No test starts {missing}. Fence a node's lines as conf, or add a starter to {__file__}."
    for page, text, starter in STARTERS:
        texts = {one.text.strip() for one in configurations(page) if text in one.text}
        assert len(texts) == 1, f"{page}.md has {len(texts)} configurations with: {text}"
        assert callable(starter) or Path(__file__).with_name(starter).exists(), starter


def passes(program: Path, one: Example) -> bool:
    unshare = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
    command = [*unshare, sys.executable, "-B", __file__, str(program), str(one)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    print(f"{one} FAILS:\n{done.stdout}{done.stderr}" if done.returncode else f"{one} works", flush=True)
    return done.returncode == 0


def test(program: Path) -> None:
    if sys.argv[2:]:
        chosen = [one for one in configurations(sys.argv[2].partition(".")[0]) if str(one) == sys.argv[2]]
        assert len(chosen) == 1, f"that line has to begin one configuration, and has {chosen}"
        starter = starter_of(chosen[0])
        assert callable(starter), f"its starter is {starter}"
        make_hosts(program, [])
        starter(chosen[0])
        return
    a_new_configuration_is_noticed()
    found = [one for page in pages() for one in configurations(page)]
    each_has_a_starter(found)
    # Sentinel's failover takes longest, so it begins first.
    ours = sorted((one for one in found if callable(starter_of(one))), key=lambda one: "sentinel" not in one.text)
    with ThreadPoolExecutor(AT_A_TIME) as pool:
        results = list(pool.map(lambda one: passes(program, one), ours))
    assert all(results), [str(one) for one, result in zip(ours, results, strict=True) if not result]
    print(f"{len(ours)} configurations work, and other programs start the remaining {len(found) - len(ours)}")


if __name__ == "__main__":
    main(test)
