"""The situations, by their names. run.py starts `situations.py RINGSLOT FOLDER VERSION NAME` in new namespaces."""

import sys
from collections.abc import Callable
from pathlib import Path

import image
from failovers import crashed_primary, silent_primary
from freezes import frozen_disk
from guest import Guest
from node import Engine
from power import canary, power_cuts
from sandbox import main

SITUATIONS: dict[str, tuple[Callable[[Guest, Engine], None], str, Engine]] = {
    "crashed_primary": (crashed_primary, "ext4", "io_uring"),
    "silent_primary": (silent_primary, "ext4", "io_uring"),
    "silent_primary_epoll": (silent_primary, "ext4", "epoll"),
    "frozen_ext4": (frozen_disk, "ext4", "io_uring"),
    "frozen_xfs": (frozen_disk, "xfs", "io_uring"),
    "frozen_ext4_epoll": (frozen_disk, "ext4", "epoll"),
    "power_cuts_ext4": (power_cuts, "ext4", "io_uring"),
    "power_cuts_xfs": (power_cuts, "xfs", "io_uring"),
    "power_cut_canary": (canary, "ext4", "io_uring"),
}


def test(program: Path) -> None:
    kernels, version, name = sys.argv[2:]
    situation, file_system, engine = SITUATIONS[name]
    guest = Guest(image.build(program, Path(kernels), version), file_system)
    release = guest.run("uname -r")
    assert release.startswith(version), release
    situation(guest, engine)


if __name__ == "__main__":
    main(test)
