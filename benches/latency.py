#!/usr/bin/env python3
"""Latency at fixed rates of requests: Ringslot beside other servers.

    benches/run --latency [--peers] [--percent 10,50 | --rates 5000,30000] [--size BYTES] [--keys N] [--seconds N] [--rounds N]
                          [--cores N] [--also PATH ...]

50 clients send GET and SET in turn, at a rate that does not depend on the replies (an open loop). A latency counts from the time at
which its request was due, so a server that stands still is charged for all requests that were due meanwhile: there is no
coordinated omission. The generator is `fixed-rate` of benches/src.

All servers get the same rates: parts of the capacity of the slowest one, which is its throughput for 50 clients that wait for each
reply. Each cell is the median of the rounds. The server and the generator have different processors if there are enough.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import sys

import machine
import processes
import report
import servers
from processes import Server

COLUMNS = {"p50_us": "p50 µs", "p99_us": "p99 µs", "p999_us": "p99.9 µs", "cpu_us": "CPU µs per request"}


class Generator:
    """The program that sends the requests."""

    def __init__(self, options: argparse.Namespace, processors: list[int]) -> None:
        self.command = [*processes.pinned(processors), servers.measurements(), "fixed-rate"]
        self.command += [f"--keys={options.keys}", f"--size={options.size}"]
        self.command += [f"--milliseconds={max(1, round(options.seconds * 1000))}"]

    def capacity(self, server: Server) -> float:
        """Fills the server, and returns its requests a second."""
        return self.run(server)["capacity"]

    def latencies(self, server: Server, rate: int) -> dict[str, float]:
        """Returns the figures of COLUMNS."""
        before = server.cpu_seconds()
        figures = self.run(server, f"--rate={rate}")
        return figures | {"cpu_us": (server.cpu_seconds() - before) * 1e6 / max(1, figures["requests"])}

    def run(self, server: Server, *more: str) -> dict[str, float]:
        run = subprocess.run([*self.command, f"--port={server.port}", *more], check=False, stdout=subprocess.PIPE)
        if run.returncode:
            sys.exit("the load generator has failed")
        return dict(json.loads(run.stdout))


def print_rows(generator: Generator, running: dict[str, Server], rate: int, rounds: int) -> None:
    results = report.in_turns(running, rounds, lambda side: generator.latencies(running[side], rate))
    for side, figures in results.items():
        medians = (statistics.median(one[column] for one in figures) for column in COLUMNS)
        report.row(side, f"{rate:,}", *map(report.figure, medians))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    servers.add_options(parser)
    parser.add_argument("--percent", type=report.counts, default=[10, 50], help="of the capacity")
    parser.add_argument("--rates", type=report.counts, help="requests a second, in place of --percent")
    parser.add_argument("--size", type=report.count, default=1024, metavar="BYTES", help="of a value")
    parser.add_argument("--keys", type=report.count, default=100_000)
    parser.add_argument("--seconds", type=report.positive, default=5, help="of one measurement")
    parser.add_argument("--rounds", type=report.count, default=3)
    parser.add_argument("--cores", type=report.count, default=1, help="of Ringslot")
    parser.add_argument("--also", action="append", default=[], metavar="PATH", help="one more server, or another build")
    options = parser.parse_args()
    programs = servers.sides(options) | {path: servers.ringslot(path) for path in options.also}
    placement = machine.place(options.cores, machine.physical_processors())
    generator = Generator(options, placement.generators)
    print(report.setting(programs))
    with contextlib.ExitStack() as stack:
        commands = {side: servers.with_cores(program, options.cores) for side, program in programs.items()}
        running = {side: stack.enter_context(processes.server(commands[side], placement.server)) for side in programs}
        capacities = {side: generator.capacity(server) for side, server in running.items()}
        print("\nCapacity, requests a second: " + "; ".join(f"{side} {rate:,.0f}" for side, rate in capacities.items()))
        least = min(capacities.values())
        report.head(["server"], ["requests a second", *COLUMNS.values()])
        for rate in options.rates or [max(100, round(least * part / 10_000) * 100) for part in options.percent]:
            print_rows(generator, running, rate, options.rounds)


if __name__ == "__main__":
    main()
