#!/usr/bin/env python3
"""Runs an instrumented Ringslot through a broad mix of loads, for the profile-guided build of deploy/pgo.sh.

    benches/train.py PROGRAM

The compiler treats code that has not run here as cold, and makes it small instead of fast. So every path that is hot for some user
belongs here. The loads are counted in operations, so a busy machine gives much the same profile as an idle one. Each server is shut
down in order, because a process writes its profile when it exits.
"""

import argparse
import contextlib
import shlex
import socket
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

import processes
import servers
from link import Link, encode, expect_lines
from loads import AOF, LOADS, Load
from processes import Server

# The part of the operations and of the keys of each load.
PART = 0.03
# Commands that the loads lack. Each finds the keys that those before it have left.
COMMANDS = [
    "-t ping,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset",
    "lpush list:__rand_int__ one two three four five",
    "lrange list:__rand_int__ 0 99",
    "lmove list:__rand_int__ list:__rand_int__ left right",
    "hincrby hash:__rand_int__ field:__rand_int__ 1",
    "hget hash:__rand_int__ field:__rand_int__",
    "hmget myhash element:__rand_int__ element:__rand_int__",
    "sadd set:__rand_int__ member:__rand_int__",
    "sismember set:__rand_int__ member:__rand_int__",
    "smembers set:__rand_int__",
    "zadd ranks __rand_int__ player:__rand_int__",
    "zrank ranks player:__rand_int__",
    "zrange ranks 100 109 withscores",
    "zrangebyscore ranks __rand_int__ +inf limit 0 10",
    "zrem ranks player:__rand_int__",
    "xadd jobs * name send-mail",
    "xreadgroup group workers one count 1 streams jobs >",
    "xrange jobs - + count 10",
    "set lock:__rand_int__ owner nx px 20",
    "expire hash:__rand_int__ 600",
    "ttl hash:__rand_int__",
    "exists hash:__rand_int__",
    "scan 0 count 20",
    "del hash:__rand_int__",
]
PLAIN = [load for load in LOADS.values() if not load.directives and not load.has_replica]
STRINGS = [LOADS[name] for name in ("get-p1", "set-p1", "get-p16", "set-p16", "set-1k")]
WRITES = [LOADS[name] for name in ("set-p1", "set-p16", "set-1k", "setex", "zincrby", "xadd", "eval-limiter-p16")]


def smaller(load: Load) -> Load:
    """Returns a load with a part of the operations. If it has many keys, it gets a part of them."""
    keys = max(min(load.keys, 10), round(load.keys * PART))
    return replace(load.scaled(PART), keys=keys, prepare=load.prepare and smaller(load.prepare))


def send(server: Server, loads: Iterable[Load]) -> None:
    for load in map(smaller, loads):
        load.fill(server)
        load.run(server.port)


def send_other_commands(server: Server) -> None:
    server.ask("XGROUP", "CREATE", "jobs", "workers", "0", "MKSTREAM")
    for command in COMMANDS:
        Load("", 8_000, command, clients=10, keys=1_000).run(server.port)
    with socket.create_connection(("127.0.0.1", server.port), processes.PATIENCE_SECONDS) as link:
        for number in range(2_000):
            commands = [(b"MULTI",), (b"SET", b"a:%d" % number, b"1"), (b"INCR", b"b:%d" % number), (b"EXEC",)]
            link.sendall(b"".join(encode(*words) for words in commands))
            expect_lines(link, 6)
    with contextlib.ExitStack() as stack:
        for _ in range(10):
            stack.enter_context(Link(server.port)).call("SUBSCRIBE", "news")
        Load("", 2_000, "publish news hello", 4, clients=10).run(server.port)


@contextlib.contextmanager
def node(command: Sequence[str], directives: str = "") -> Iterator[Server]:
    with processes.server([*command, *shlex.split(directives)]) as server:
        yield server
        server.shut_down()


def train_persistence(command: Sequence[str], snapshot_format: str) -> None:
    """Writes an AOF, and a snapshot under load, and starts from each of them."""
    with tempfile.TemporaryDirectory(prefix="ringslot-bench-") as directory:
        command = [*command, "--dir", directory, "--snapshot-format", snapshot_format]
        with node(command, f"{AOF} everysec") as server:
            send(server, [*WRITES, LOADS["hgetall"]])
            server.ask("CONFIG", "SET", "appendfsync", "always")
            server.ask("BGSAVE")
            send(server, [LOADS["set-always-p1"]])
            server.wait_for("rdb_bgsave_in_progress:0", "INFO", "persistence")
        for directives in (f"{AOF} everysec", ""):
            with node(command, directives) as server:
                server.wait_for("\nloading:0", "INFO", "persistence")


def train(program: str, cores: int) -> None:
    command = servers.with_cores(program, cores)
    with node(command) as server:
        send(server, PLAIN)
        send_other_commands(server)
    with node(command, "--cluster-enabled yes") as server:
        server.own_all_slots()
        send(server, [*STRINGS, LOADS["eval-limiter-p16"]])
        with_tags = replace(LOADS["mget10"], command="mget" + " {tag}:__rand_int__" * 10)
        send(server, [with_tags])
    with node(command) as server:
        send(server, [LOADS["set-1k"]])
        with processes.replica(server, command) as replica:
            send(server, WRITES)
            replica.shut_down()
    train_persistence(command, "rdb" if cores == 1 else "native")
    with node(command, "--io-engine epoll --maxmemory 16mb --maxmemory-policy allkeys-lru") as server:
        send(server, STRINGS[:4])
        Load("", 40_000, "-t set", keys=1_000_000, size=1024).run(server.port)
    with processes.tls() as (of_server, of_client), node([*command, *of_server]) as server:
        for load in STRINGS[:4]:
            replace(smaller(load), clients=10).run(server.port, options=of_client)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    program = servers.ringslot(parser.parse_args().program)
    for cores in (1, 2):
        began = time.monotonic()
        train(program, cores)
        print(f"==> trained with `cores {cores}` in {time.monotonic() - began:.0f} seconds", flush=True)


if __name__ == "__main__":
    main()
