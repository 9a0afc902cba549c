#!/usr/bin/env python3
"""CPU time per operation of Ringslot with one core, beside every other server that is installed, over many kinds of load.

    benches/run --compare [--peers] [--only get-p1,set-1k,...] [--rounds N] [--scale PART] [--max RATIO] [--list]
                          [--tls] [--io-engine uring|epoll]

Each measurement has a new server on one processor. redis-benchmark, and a replica if the load has one, run on another. The figure
is the user and system time of all threads of the server, divided by the operations: the median of the rounds. The ratio is
Ringslot's figure over that of the cheapest other server. benches/chart.py draws the table.
"""

import argparse
import contextlib
import shlex
import statistics
import sys

import loads
import machine
import processes
import report
import servers
from loads import LOADS, Load
from servers import RINGSLOT


def measure(command: list[str], load: Load, by_tls: bool) -> tuple[float, float]:
    """Returns the server's microseconds for one operation, and the operations a second."""
    command, placement = [*command, *shlex.split(load.directives)], machine.one_each()
    with contextlib.ExitStack() as stack:
        of_server, of_client = stack.enter_context(processes.tls()) if by_tls else ([], [])
        server = stack.enter_context(processes.server([*command, *of_server], placement.server))
        load.fill(server)
        if load.has_replica:
            stack.enter_context(processes.replica(server, command, placement.generators))
        before = server.cpu_seconds()
        rate = load.run(server.port, placement.generators, of_client)
        return (server.cpu_seconds() - before) * 1e6 / load.operations, rate


def compare(name: str, commands: dict[str, list[str]], options: argparse.Namespace) -> float:
    """Prints the row of a load, and returns its ratio."""
    load = LOADS[name].scaled(options.scale)
    results = report.in_turns(commands, options.rounds, lambda side: measure(commands[side], load, options.tls))
    costs = {side: statistics.median(cost for cost, _ in rounds) for side, rounds in results.items()}
    rates = (statistics.median(rate for _, rate in rounds) for rounds in results.values())
    ratio = costs[RINGSLOT] / min(cost for side, cost in costs.items() if side != RINGSLOT)
    figures = [*map(report.figure, costs.values()), f"**{ratio:.2f}**", *(f"{rate:,.0f}" for rate in rates)]
    report.row(f"`{name}`", load.title, str(load.pipeline), *figures)
    return ratio


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    servers.add_options(parser)
    parser.add_argument("--only", type=loads.names, default=list(LOADS), metavar="LOADS")
    parser.add_argument("--rounds", type=report.count, default=3)
    parser.add_argument("--scale", type=report.positive, default=1, metavar="PART", help="of each load's operations")
    parser.add_argument("--max", type=report.positive, metavar="RATIO", help="exit with 1 if a load is above it")
    parser.add_argument("--tls", action="store_true", help="clients connect by TLS")
    parser.add_argument("--io-engine", choices=("uring", "epoll"), help="of Ringslot")
    parser.add_argument("--list", action="store_true", help="print the command of each load, and measure nothing")
    options = parser.parse_args()
    if options.list:
        for name in options.only:
            print(f"{name}: {shlex.join(LOADS[name].generator(6379))}")
        return
    programs = servers.sides(options)
    commands = {side: servers.with_cores(program, 1) for side, program in programs.items()}
    if options.io_engine:
        commands[RINGSLOT] += ["--io-engine", options.io_engine]
    print(report.setting(programs))
    times, rates = ([f"{side} {unit}" for side in programs] for unit in ("µs", "op/s"))
    report.head(["load", "operation"], ["pipeline", *times, "ratio", *rates])
    ratios = {name: compare(name, commands, options) for name in options.only}
    print(f"\nGeometric mean of the ratios: {statistics.geometric_mean(ratios.values()):.2f}")
    bound = options.max or 1
    if above := [f"{name} {ratio:.2f}" for name, ratio in ratios.items() if round(ratio, 2) > bound]:
        print(f"Above {bound:.2f}: {', '.join(above)}")
    sys.exit(1 if above and options.max else 0)


if __name__ == "__main__":
    main()
