"""Describes this machine, and divides its processors between a server and the load generators."""

import os
import platform
import sys
from dataclasses import dataclass
from pathlib import Path


def description() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    model = next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), platform.machine())
    memory = int(Path("/proc/meminfo").read_text().split()[1]) / 2**20
    return f"{model}, {len(os.sched_getaffinity(0))} processors, {memory:.0f} GiB, Linux {platform.release()}"


def physical_processors() -> list[list[int]]:
    """Returns the processors that this program may use, grouped by physical processor, one socket after the other."""
    groups: dict[tuple[int, str], list[int]] = {}
    for number in sorted(os.sched_getaffinity(0)):
        topology = Path(f"/sys/devices/system/cpu/cpu{number}/topology")
        try:
            place = int((topology / "physical_package_id").read_text()), (topology / "thread_siblings_list").read_text()
        except OSError:
            place = 0, str(number)
        groups.setdefault(place, []).append(number)
    return [groups[place] for place in sorted(groups, key=lambda place: place[0])]


@dataclass(frozen=True)
class Placement:
    """The processors of a server and of its load generators. Both lists are empty where they share all processors."""

    server: list[int]
    generators: list[int]


def place(cores: int, physical: list[list[int]]) -> Placement:
    """Gives a server a physical processor for each core, and the generators the others, if there are others."""
    if cores >= len(physical):
        return Placement([], [])
    return Placement(
        [number for group in physical[:cores] for number in group],
        [number for group in physical[cores:] for number in group],
    )


def one_each() -> Placement:
    """Returns one processor for a server and one for a generator. Ends the program if there are not two."""
    physical = physical_processors()
    firsts = [group[0] for group in physical] if len(physical) > 1 else physical[0]
    if len(firsts) < 2:
        sys.exit("two processors are needed: one for the server, one for the load")
    return Placement(firsts[:1], firsts[1:2])
