"""The loads that redis-benchmark puts on a server: for the comparison, for the scaling, and for the training of a build."""

import argparse
import shlex
import socket
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace

from link import encode, expect_lines
from processes import PATIENCE_SECONDS, Server, pinned

LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 60000) end return n"
BOARD = "redis.call('zincrby', KEYS[1], 1, ARGV[1]) return redis.call('zrevrank', KEYS[1], ARGV[1])"
JSON = "local t = cjson.decode(ARGV[1]) t.n = t.n + 1 return redis.call('set', KEYS[1], cjson.encode(t))"
JOB = '{"n":1,"name":"send-mail","args":[1,2,3,"four"],"opts":{"attempts":3,"delay":1000}}'
VISIT = "return redis.call('pfadd', KEYS[1], math.random(1e9) .. redis.call('time')[2])"
FIELDS = " ".join(f"field{number} value-of-field-{number}" for number in range(10))
AOF = "--appendonly yes --auto-aof-rewrite-percentage 0 --appendfsync"
# About so many bytes are sent at once while strings are set.
BATCH_BYTES = 1 << 18


@dataclass(frozen=True)
class Load:
    """One run of redis-benchmark, and what it needs of the server."""

    title: str
    operations: int
    # A command, in which `__rand_int__` becomes a number below `keys`. Or `-t` and a test of redis-benchmark.
    command: str
    pipeline: int = 16
    clients: int = 50
    keys: int = 300_000
    # If this is not 0, all keys `key:NUMBER` hold strings of so many bytes before the run, and `-t set` writes such strings.
    size: int = 0
    prepare: "Load | None" = None
    directives: str = ""
    has_replica: bool = False
    reconnects: bool = False

    def name_of_command(self) -> str:
        """Returns the name under which INFO commandstats counts the operations."""
        return self.command.removeprefix("-t ").split()[0]

    def scaled(self, part: float) -> "Load":
        """Returns the load with this part of the operations, on the same data. All clients send whole pipelines."""
        at_once = self.clients * self.pipeline
        return replace(self, operations=max(1, round(self.operations * part / at_once)) * at_once)

    def fill(self, server: Server) -> None:
        """Writes the data that the load expects."""
        if self.size:
            step, value = max(1, BATCH_BYTES // (self.size + 50)), b"x" * self.size
            start, end = encode(b"SET", b"key:" + b"#" * 12, value).split(b"#" * 12)
            with socket.create_connection(("127.0.0.1", server.port), PATIENCE_SECONDS) as link:
                for first in range(0, self.keys, step):
                    numbers = range(first, min(first + step, self.keys))
                    link.sendall(b"".join(b"%s%012d%s" % (start, number, end) for number in numbers))
                    expect_lines(link, len(numbers))
        if self.prepare:
            self.prepare.run(server.port)

    def generator(self, port: int, processors: Sequence[int] = (), options: Sequence[str] = ()) -> list[str]:
        """Returns the command that sends the load. The `options` of redis-benchmark overrule those of the load."""
        numbers = {"-p": port, "-n": self.operations, "-c": self.clients, "-P": self.pipeline, "-r": self.keys}
        numbers |= {"-d": self.size or 3, "-k": int(not self.reconnects)}
        words = [word for option, number in numbers.items() for word in (option, str(number))]
        return [*pinned(processors), "redis-benchmark", "--csv", *words, *options, *shlex.split(self.command)]

    def run(self, port: int, processors: Sequence[int] = (), options: Sequence[str] = ()) -> float:
        """Sends the load, and returns the operations a second. Ends the program if the server answers with an error."""
        run = subprocess.run(self.generator(port, processors, options), check=False, capture_output=True, text=True)
        if run.returncode or "rror" in run.stderr:
            sys.exit(f"redis-benchmark has failed at {self.command[:60]}: {run.stderr[-500:]}")
        # The first column is the command, which may have commas. Seven numbers follow it.
        return float(run.stdout.rsplit(",", 7)[1].strip('"'))


def script(source: str, *arguments: str) -> str:
    """Returns the command that runs a script with one key."""
    return shlex.join(["eval", source, "1", *arguments])


GET, SET = Load("GET", 150_000, "-t get", 1, size=64), Load("SET", 150_000, "-t set", 1, size=64)
LOADS = {
    "get-one-client": replace(GET, title="GET, one client", operations=30_000, clients=1),
    "get-p1": GET,
    "set-p1": SET,
    "get-p16": replace(GET, operations=1_500_000, pipeline=16),
    "set-p16": replace(SET, operations=1_500_000, pipeline=16),
    "get-p64": replace(GET, operations=3_000_000, pipeline=64),
    "get-1k": Load("GET of 1 KB", 600_000, "-t get", keys=100_000, size=1024),
    "set-1k": Load("SET of 1 KB", 600_000, "-t set", keys=100_000, size=1024),
    "get-20k": Load("GET of 20 KB", 60_000, "-t get", 1, keys=5_000, size=20_000),
    "set-20k": Load("SET of 20 KB", 60_000, "-t set", 1, keys=5_000, size=20_000),
    "get-500k": Load("GET of 500 KB", 4_000, "-t get", 1, keys=300, size=500_000),
    "set-500k": Load("SET of 500 KB", 4_000, "-t set", 1, keys=300, size=500_000),
    "set-replica-p1": Load("SET with a replica", 120_000, "-t set", 1, size=64, has_replica=True),
    "set-replica-p16": Load("SET with a replica", 1_000_000, "-t set", size=64, has_replica=True),
    "set-everysec-p1": Load("SET, AOF everysec", 120_000, "-t set", 1, size=64, directives=f"{AOF} everysec"),
    "set-everysec-p16": Load("SET, AOF everysec", 1_000_000, "-t set", size=64, directives=f"{AOF} everysec"),
    "set-always-p1": Load("SET, AOF always", 60_000, "-t set", 1, keys=30_000, size=64, directives=f"{AOF} always"),
    "connect": Load("connect, GET, close", 15_000, "-t get", 1, clients=20, reconnects=True),
    "setex": Load("SET with a TTL", 1_000_000, "set key:__rand_int__ value ex 600"),
    "mget10": Load("MGET of 10 keys", 300_000, "mget" + " key:__rand_int__" * 10, size=64),
    "hgetall": Load(
        "HGETALL of 10 fields",
        500_000,
        "hgetall h:__rand_int__",
        keys=50_000,
        prepare=Load("", 200_000, f"hset h:__rand_int__ {FIELDS}", 32, keys=50_000),
    ),
    "zincrby": Load("ZINCRBY", 500_000, "zincrby board 1 player:__rand_int__", keys=100_000),
    "xadd": Load("XADD with MAXLEN", 800_000, "xadd events maxlen ~ 100000 * kind click user 12345"),
    "pfadd": Load("PFADD", 1_000_000, "pfadd visitors __rand_int__", keys=1_000_000),
    "pfcount2": Load(
        "PFCOUNT of 2 keys",
        20_000,
        "pfcount v:000000000000 v:000000000001",
        prepare=Load("", 200_000, script(VISIT, "v:__rand_int__"), 32, keys=2),
    ),
    "bitcount": Load("BITCOUNT of 1 MB", 8_000, "bitcount bits", 4, prepare=Load("", 1, "setbit bits 8000000 1", 1, 1)),
    "eval-limiter-p1": Load("Lua rate limiter", 100_000, script(LIMITER, "rate:__rand_int__"), 1, keys=100_000),
    "eval-limiter-p16": Load("Lua rate limiter", 400_000, script(LIMITER, "rate:__rand_int__"), keys=100_000),
    "eval-board": Load("Lua leaderboard", 150_000, script(BOARD, "board", "player:__rand_int__"), keys=1_000),
    "eval-json": Load("Lua with cjson", 150_000, script(JSON, "job:__rand_int__", JOB), keys=100_000),
}


def names(text: str) -> list[str]:
    """Parses an option that has names of loads, with commas between them."""
    for name in text.split(","):
        if name not in LOADS:
            raise argparse.ArgumentTypeError(f"there is no load {name!r}, but: {', '.join(LOADS)}")
    return text.split(",")
