"""Sends commands to a server that `benches/run` has started, and reads what they cost it."""

import itertools
import os
import statistics
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import redis

Command = Sequence[str | bytes | int]

# A server is at rest if it takes less than this part of a processor for so many seconds.
REST_PART = 0.02
REST_SECONDS = 0.3
PATIENCE_SECONDS = 600
ROUNDS = 3


class Batch(NamedTuple):
    """The commands of one pipeline. They are encoded in advance, so that a measurement has little idle time."""

    data: bytes
    commands: int


class Meter:
    """The only client of a server on this machine."""

    def __init__(self, port: int, pid: int) -> None:
        self.pid = pid
        self.connection = redis.Connection(host="127.0.0.1", port=port, protocol=2, socket_timeout=PATIENCE_SECONDS)

    def pack(self, commands: Iterable[Command], depth: int) -> list[Batch]:
        """Returns the commands in pipelines of this depth."""
        rest, batches = iter(commands), []
        while some := list(itertools.islice(rest, depth)):
            batches.append(Batch(b"".join(self.connection.pack_commands(some)), len(some)))
        return batches

    def send(self, batches: list[Batch]) -> list[Any]:
        """Returns the replies. Raises an exception at an error."""
        replies: list[Any] = []
        for batch in batches:
            self.connection.send_packed_command([batch.data])
            replies.extend(self.connection.read_response() for _ in range(batch.commands))
        return replies

    def call(self, *command: str | bytes | int) -> Any:
        return self.send(self.pack([command], 1))[0]

    def cpu_us(self) -> float:
        """Returns the CPU time of all threads of the server."""
        # This is the clock that clock_getcpuclockid gives on Linux. Python lacks that function.
        return time.clock_gettime(~self.pid << 3 | 2) * 1e6

    def cpu_us_at_rest(self) -> float:
        """Waits for the end of the server's background work, and returns its CPU time at that moment."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            before = self.cpu_us()
            time.sleep(REST_SECONDS)
            if self.cpu_us() - before < REST_PART * REST_SECONDS * 1e6:
                return before
        raise SystemExit("The server does not come to rest.")

    def memory(self) -> tuple[int, int]:
        """Returns `used_memory` of INFO, and the resident bytes."""
        used = self.call("INFO", "memory").split(b"used_memory:")[1].split()[0]
        pages = Path(f"/proc/{self.pid}/statm").read_text().split()[1]
        return int(used), int(pages) * os.sysconf("SC_PAGE_SIZE")

    def cost_of_writes(self, batches: list[Batch]) -> list[float]:
        """Returns the CPU µs of a command with its background work, and the used and resident bytes that it adds."""
        self.cpu_us_at_rest()
        before = [self.cpu_us(), *self.memory()]
        self.send(batches)
        after = [self.cpu_us_at_rest(), *self.memory()]
        count = sum(batch.commands for batch in batches)
        return [(end - start) / count for start, end in zip(before, after)]

    def cost_of_reads(self, batches: list[Batch]) -> float:
        """Returns the CPU µs of all these commands together, as the median of some rounds."""
        rounds = []
        for _ in range(ROUNDS):
            before = self.cpu_us()
            self.send(batches)
            rounds.append(self.cpu_us() - before)
        return statistics.median(rounds)


def report(name: str, figures: Iterable[float]) -> None:
    """Prints a line for `benches/run`."""
    print(name, *figures, sep="\t")
