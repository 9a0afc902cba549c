#!/usr/bin/env python3
"""Throughput, CPU time and the latency of one client, by the number of Ringslot's cores.

    benches/run --scaling [--cores 1,2,4,...] [--only get-p1,set-p16,...] [--seconds N] [--rounds N] [--generators N]

The server gets one physical processor for each core, and the load generators get all others. A generator is a process of
redis-benchmark, which needs about as much CPU time for a request as the server. So the default --cores go up to half of the physical
processors. A server with a core for every processor shares them with the generators: its row shows what cores cost, and not how they
scale. The loads are those of `benches/run --compare --list`. Their keys are random, and the clients know nothing of cores.

The column `limit` tells who was busy for at least 85 % of the time: the processors of the server, or the busiest generator. Where it
was a generator, the server can do more than the row shows. Each cell is the median of the rounds.
"""

import argparse
import contextlib
import re
import shlex
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import astuple, dataclass, replace

import loads
import machine
import processes
import report
import servers
from loads import LOADS, Load
from processes import Server

BUSY = 0.85
# More generators than this for each core would only wait for the server.
GENERATORS_PER_CORE = 3
# Fewer physical processors cannot give two cores a generator each.
ENOUGH_PROCESSORS = 4
MOST_CORES = 64
WARM_UP_SECONDS = 0.3
# The most operations that redis-benchmark can count.
ENDLESS = 2_000_000_000
# The loads of one client. A round trip takes some 50 microseconds, so these take about a second.
ALONE = [replace(LOADS[name], operations=20_000, clients=1, pipeline=1) for name in ("get-p1", "mget10")]


@dataclass(frozen=True)
class Plan:
    """Where a server with so many cores runs, and how much load it gets."""

    cores: int
    placement: machine.Placement
    # The physical processors that the server can use.
    processors: int
    generators: int
    # By this factor the clients of a load grow, so that the cores have as many each as a single core.
    more_clients: int


def plan(cores: int, physical: list[list[int]], generators: int | None) -> Plan:
    placement, half = machine.place(cores, physical), max(1, len(physical) // 2)
    fitting = min(len(placement.generators) or half, GENERATORS_PER_CORE * cores)
    return Plan(cores, placement, min(cores, len(physical)), generators or fitting, min(cores, half))


def default_cores(processors: int) -> list[int]:
    """Returns the powers of two below half of the processors, and that half. There are two numbers at least."""
    most = min(max(2, processors // 2), MOST_CORES)
    return sorted({most, *(1 << power for power in range(most.bit_length()))})


@dataclass(frozen=True)
class Sample:
    """A server under full load."""

    rate: float
    cpu_us: float
    # The parts of the time in which the server's processors and the busiest generator worked.
    server_busy: float
    generator_busy: float

    def limit(self, is_shared: bool) -> str:
        if is_shared:
            return "shared processors"
        busy = [
            name for name, part in (("server", self.server_busy), ("generator", self.generator_busy)) if part >= BUSY
        ]
        return " and ".join(busy) or "neither"


@contextlib.contextmanager
def generators(server: Server, load: Load, plan: Plan) -> Iterator[list[subprocess.Popen[str]]]:
    """Sends a load until the block ends. Ends the program if a generator has ended before."""
    clients = load.clients * plan.more_clients
    count = min(plan.generators, clients)
    started: list[subprocess.Popen[str]] = []
    try:
        for number in range(count):
            share = replace(load, operations=ENDLESS, clients=(clients + number) // count)
            command = share.generator(server.port, plan.placement.generators)
            started.append(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True))
        yield started
        for generator in started:
            if generator.poll() is not None:
                sys.exit(f"redis-benchmark has failed at {load.command[:60]}: {generator.communicate()[1][-500:]}")
    finally:
        for generator in started:
            generator.kill()
            generator.communicate()


def calls(server: Server, load: Load) -> int:
    """Returns how many operations of a load the server has executed."""
    found = re.search(
        rf"^cmdstat_{load.name_of_command()}:calls=(\d+)", server.ask("INFO", "commandstats"), re.MULTILINE
    )
    return int(found[1]) if found else 0


def under_load(program: str, load: Load, plan: Plan, seconds: float) -> Sample:
    command = [*servers.with_cores(program, plan.cores), *shlex.split(load.directives)]
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(processes.server(command, plan.placement.server))
        load.fill(server)
        if load.has_replica:
            stack.enter_context(processes.replica(server, command, plan.placement.generators))
        pids = [generator.pid for generator in stack.enter_context(generators(server, load, plan))]

        def counters() -> list[float]:
            return [calls(server, load), time.monotonic(), server.cpu_seconds(), *map(processes.cpu_seconds, pids)]

        time.sleep(WARM_UP_SECONDS)
        before = counters()
        time.sleep(seconds)
        done, took, cpu, *of_generators = (late - early for early, late in zip(before, counters()))
    if not done:
        sys.exit(f"the server has executed no {load.name_of_command()} in {seconds} seconds")
    return Sample(done / took, cpu * 1e6 / done, cpu / took / plan.processors, max(of_generators) / took)


def throughput_table(program: str, plans: list[Plan], options: argparse.Namespace) -> None:
    columns = ["cores", "generators", "op/s", "speed-up", "CPU µs per op", "server busy", "generator busy", "limit"]
    report.head(["load"], columns)
    by_cores, limits = {one.cores: one for one in plans}, set()
    for name in options.only:

        def measure(cores: int, load: Load = LOADS[name]) -> Sample:
            return under_load(program, load, by_cores[cores], options.seconds)

        results = report.in_turns(by_cores, options.rounds, measure).values()
        samples = [Sample(*map(statistics.median, zip(*map(astuple, rounds)))) for rounds in results]
        for one, sample in zip(plans, samples):
            limit = sample.limit(is_shared=not one.placement.server)
            limits.add(limit)
            speed = f"{sample.rate:,.0f}", f"{sample.rate / samples[0].rate:.2f}", report.figure(sample.cpu_us)
            busy = (f"{part * 100:.0f} %" for part in (sample.server_busy, sample.generator_busy))
            report.row(f"`{name}`", str(one.cores), str(one.generators), *speed, *busy, limit)
    if any("generator" in limit for limit in limits):
        print("\nWhere a generator was the limit, the server can do more than the row shows.")
    if "neither" in limits:
        print(
            "\nWhere neither was the limit, each side waited for the other, or for one busy thread, a disk, a CPU quota or other programs."
        )


def alone(program: str, cores: int, seconds: float) -> list[float]:
    """Returns the microseconds of a round trip and of the server's CPU time, for each load of one client."""
    figures = []
    # One client leaves the machine idle, so the kernel may choose the processors, as it does in production.
    with processes.server(servers.with_cores(program, cores)) as server:
        ALONE[0].fill(server)
        for load in (load.scaled(seconds) for load in ALONE):
            before = server.cpu_seconds()
            rate = load.run(server.port)
            figures += [1e6 / rate, (server.cpu_seconds() - before) * 1e6 / load.operations]
    return figures


def alone_table(program: str, plans: list[Plan], options: argparse.Namespace) -> None:
    print("\nOne client that waits for each reply. The latency is the mean time of a round trip.")
    report.head([], ["cores", *(f"{load.title}, {what} µs" for load in ALONE for what in ("latency", "CPU"))])
    counts = (one.cores for one in plans)
    results = report.in_turns(counts, options.rounds, lambda cores: alone(program, cores, options.seconds))
    for cores, rounds in results.items():
        report.row(str(cores), *(report.figure(statistics.median(column)) for column in zip(*rounds)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ringslot", metavar="PATH", help="the program to measure; by default that of `make bench`")
    parser.add_argument("--cores", type=report.counts, help="the numbers of cores to measure")
    parser.add_argument("--only", type=loads.names, default=["get-p1", "get-p16", "set-p16"], metavar="LOADS")
    parser.add_argument("--seconds", type=report.positive, default=3, help="of one measurement")
    parser.add_argument("--rounds", type=report.count, default=3)
    parser.add_argument("--generators", type=report.count, help="processes of redis-benchmark")
    options = parser.parse_args()
    program, physical = servers.ringslot(options.ringslot), machine.physical_processors()
    plans = [plan(cores, physical, options.generators) for cores in options.cores or default_cores(len(physical))]
    print(report.setting({servers.RINGSLOT: program}))
    if len(physical) < ENOUGH_PROCESSORS:
        print(
            f"\nThis machine is too small to show scaling: that takes {ENOUGH_PROCESSORS} physical processors or more, and it"
            f" has {len(physical)}.\nThe tables show what more cores cost, and not what they gain."
        )
    throughput_table(program, plans, options)
    alone_table(program, plans, options)


if __name__ == "__main__":
    main()
