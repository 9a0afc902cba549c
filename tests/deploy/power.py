"""Cuts the power of hosts that run the files of `ringslot init`. No acknowledged write may be lost, and no operator may be needed.

    power.py RINGSLOT [SEED ROUNDS [SHAPE.. | all]]

Each shape loses power while it is founded, and then in ROUNDS other moments. Each host has an ext4 on a loop device, so this needs
root, and no user namespace. The seed chooses the hosts and the pauses. It does not repeat the timing of a run.
"""

import fcntl
import os
import random
import signal
import struct
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import redis
from hosts import Host, make_hosts
from sandbox import WORK, main, run, until
from set_ups import commands

# The number of hosts, and the options of init. A run without names takes the first four.
SHAPES = {
    "single": (1, ""),
    "three": (3, ""),
    "witness": (3, "--replicas 1"),
    "shards": (3, "--shards 3"),
    "five": (5, ""),
    "two_shards": (4, "--shards 2"),
    "two_shards_and_witness": (5, "--shards 2"),
    "six_hosts": (6, "--shards 3"),
    "nine_nodes": (3, "--shards 3 --replicas 2"),
}
# Each of up to three shards has one of these keys.
LISTS = ["a", "b", "c"]
# With this delay for each of these keys, a rewrite or a full sync of one shard takes 1.5 seconds.
BALLAST, KEY_DELAY_US = 100, 5000
# The ioctl that shuts ext4 down, and its flag to write neither data nor the journal.
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2

Address = tuple[str, int]


class Machine:
    """A host whose /var/lib keeps only what was fsynced."""

    def __init__(self, host: Host, start: str, folder: Path) -> None:
        self.host, self.start, self.folder, self.is_on = host, start, folder, False
        self.cable = ["ip", "link", "set", "host" + host.address.rpartition(".")[2]]
        host.reset()
        host.run("rm -f disk; truncate -s 1G disk; /usr/sbin/mkfs.ext4 -q -b 4096 -J size=8 disk", host.root)

    def boot(self) -> None:
        (self.host.root / "boot_id").write_text(str(uuid.uuid4()))
        self.host.run("mount -o loop,commit=600,noinit_itable disk /var/lib", self.host.root)
        run(*self.cable, "up")
        self.host.run(self.start, self.folder)
        self.is_on = True

    def halt(self) -> None:
        for name, process in self.host.services.items():
            assert process.poll() is None, f"{name} on {self.host.address} has ended by itself"
            process.send_signal(signal.SIGSTOP)
        disk = os.open(f"/proc/{self.host.keeper.pid}/root/var/lib", os.O_RDONLY)
        fcntl.ioctl(disk, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(disk)
        self.is_on = False

    def end(self) -> None:
        # A machine without power does not close its connections.
        run(*self.cable, "down")
        self.host.crash()
        # The kernel closes the files of a process that used io_uring some time after its end.
        self.host.run("for try in {1..600}; do umount /var/lib && exit; sleep 0.1; done; exit 1")


class Client:
    """Finds the node that serves a key. It never repeats a command whose outcome is unknown."""

    def __init__(self, nodes: list[Address], password: str) -> None:
        self.nodes, self.password, self.at = nodes, password, 0
        self.connections: dict[Address, Any] = {}
        self.failure = ""

    def ask(self, node: Address, *command: object, timeout_s: float = 2) -> Any:
        """Returns the reply, or None after an error."""
        login = {"username": "admin", "password": self.password, "decode_responses": True, "protocol": 2}
        if node not in self.connections:
            self.connections[node] = redis.Connection(*node, socket_connect_timeout=0.5, socket_timeout=2, **login)
        connection = self.connections[node]
        try:
            connection.send_command(*command)
            if not connection.can_read(timeout_s):
                raise redis.TimeoutError("no reply")
            return connection.read_response()
        except (redis.RedisError, OSError) as error:
            self.failure = f"{node}: {error!r}"
            if not isinstance(error, redis.ResponseError):
                connection.disconnect()
            return None

    def attempt(self, *command: object, timeout_s: float = 2) -> Any:
        reply = self.ask(self.nodes[self.at], *command, timeout_s=timeout_s)
        if reply is None:
            self.at = (self.at + 1) % len(self.nodes)
        return reply

    def insist(self, *command: object) -> Any:
        """Repeats a command that may run twice, until it is served."""
        end = time.monotonic() + 120
        while (reply := self.attempt(*command, timeout_s=20)) is None:
            assert time.monotonic() < end, f"{command[:2]} is not served: {self.failure}"
            time.sleep(0.02)
        return reply


class Writer(threading.Thread):
    """Appends rising numbers to a list."""

    def __init__(self, key: str, client: Client) -> None:
        super().__init__(daemon=True)
        self.key, self.client, self.is_stopped = key, client, threading.Event()
        self.acknowledged: list[int] = []
        self.start()

    def run(self) -> None:
        number = 0
        while not self.is_stopped.wait(0.02):
            number += 1
            if self.client.attempt("RPUSH", self.key, number):
                self.acknowledged.append(number)


class SetUp:
    """One shape of init under writers."""

    def __init__(self, hosts: list[Host], options: str, dice: random.Random) -> None:
        self.dice, self.ballast, folder = dice, 0, WORK / f"init-{uuid.uuid4()}"
        steps = run(
            "ringslot", "init", "--hosts", ",".join(one.address for one in hosts), "--to", folder, *options.split()
        )
        self.machines = [Machine(one, commands(steps, "hosts/HOST"), folder / "hosts" / one.address) for one in hosts]
        files = sorted(folder.glob("hosts/*/*.conf"))
        self.nodes = [(file.parent.name, 6379 if file.stem == "ringslot" else int(file.stem)) for file in files]
        self.copies = [node for node, file in zip(self.nodes, files, strict=True) if "witness" not in file.read_text()]
        password = (folder / "secrets/admin.password").read_text().strip()
        self.client = Client(self.nodes, password)
        self.writers = [Writer(key, Client(self.copies, password)) for key in LISTS]

    def some(self) -> list[Machine]:
        """Returns all machines in a third of the calls, and else any number of them."""
        count = len(self.machines)
        return self.dice.sample(self.machines, count if self.dice.random() < 1 / 3 else self.dice.randint(1, count))

    def pause(self, longest_s: float) -> None:
        time.sleep(self.dice.uniform(0, longest_s))

    def cut(self, machines: Iterable[Machine]) -> None:
        running = [one for one in machines if one.is_on]
        for one in running:
            one.halt()
        print(time.strftime("%T"), "no power:", *(one.host.address for one in running), flush=True)
        for one in running:
            one.end()

    def boot(self, longest_gap_s: float = 0) -> None:
        """Gives all machines power, in any order."""
        for one in self.dice.sample(self.machines, len(self.machines)):
            if not one.is_on:
                one.boot()
                print(time.strftime("%T"), "boots:", one.host.address, flush=True)
                self.pause(longest_gap_s)

    def info(self, node: Address) -> dict[str, str]:
        lines = (self.client.ask(node, "INFO", "replication", "persistence") or "").splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def await_writes(self) -> None:
        before = {writer: len(writer.acknowledged) for writer in self.writers}
        until(
            "all shards serve",
            lambda: [one.client.failure or one.key for one, count in before.items() if len(one.acknowledged) <= count],
        )

    def lost(self) -> list[str]:
        """Returns the acknowledged writes that are missing."""
        missing = []
        for writer in self.writers:
            acknowledged = list(writer.acknowledged)
            found = set(map(int, self.client.insist("LRANGE", writer.key, 0, -1)))
            missing += [f"{writer.key} {number}" for number in acknowledged if number not in found]
            keys = [f"{{{writer.key}}}{number}" for number in range(self.ballast)]
            values = self.client.insist("MGET", *keys) if keys else []
            missing += [key for key, value in zip(keys, values, strict=True) if value != key]
        return missing

    def assert_recovers(self) -> None:
        self.boot(self.dice.choice([0, 0, 4]))
        self.await_writes()
        if len(self.nodes) > 1:
            infos = lambda: ((node, self.info(node)) for node in self.copies)
            until("all copies are in sync", lambda: [it for it in infos() if it[1].get("sync_commit_is_member") != "1"])
        lost = self.lost()
        assert not lost, f"{len(lost)} acknowledged writes are lost: {lost[:20]}"

    def add_ballast(self) -> None:
        for tag in LISTS:
            self.client.insist("MSET", *(f"{{{tag}}}{number // 2}" for number in range(2 * BALLAST)))
        self.ballast = BALLAST

    def end(self) -> None:
        for writer in self.writers:
            writer.is_stopped.set()
        self.cut(self.machines)
        print(sum(len(writer.acknowledged) for writer in self.writers), "writes were acknowledged", flush=True)


def founding(set_up: SetUp) -> None:
    """The power goes at the first acknowledged write, and perhaps before that, too."""
    set_up.boot()
    if set_up.dice.random() < 0.5:
        set_up.pause(4)
        set_up.cut(set_up.some())
        set_up.boot()
    end = time.monotonic() + 120
    while not any(writer.acknowledged for writer in set_up.writers):
        assert time.monotonic() < end, f"the cluster is not founded: {set_up.writers[0].client.failure}"
        time.sleep(0.005)
    set_up.cut(set_up.some())


def at_once(set_up: SetUp) -> None:
    set_up.cut(set_up.some())
    set_up.pause(set_up.dice.choice([0, 10]))


def one_after_the_other(set_up: SetUp) -> None:
    """The hosts that still have power have the time to fail over, or to go on alone."""
    for machine in set_up.dice.sample(set_up.machines, len(set_up.machines)):
        set_up.cut([machine])
        set_up.pause(30 / len(set_up.machines))


def during_recovery(set_up: SetUp) -> None:
    at_once(set_up)
    for _ in range(set_up.dice.randint(1, 2)):
        set_up.boot()
        set_up.pause(4)
        set_up.cut(set_up.some())


def during_rewrite(set_up: SetUp) -> None:
    """The power goes before the new files count, or just after that."""
    for node in set_up.copies:
        set_up.client.ask(node, "BGREWRITEAOF")
    set_up.pause(2)
    set_up.cut(set_up.some())


def during_full_sync(set_up: SetUp) -> None:
    roles = {node: set_up.info(node).get("role") for node in set_up.copies}
    replicas = [node for node, role in roles.items() if role == "slave"]
    if not replicas:
        return at_once(set_up)
    # The others have to go on, so this is a host with the fewest primaries.
    replica = min(replicas, key=lambda one: sum(it[0] == one[0] and roles[it] == "master" for it in roles))
    set_up.cut(one for one in set_up.machines if one.host.address == replica[0])
    for tag in LISTS:
        # This is more than the backlog holds.
        set_up.client.insist("SET", f"{{{tag}}}filler", "x" * (2 << 20))
        set_up.client.insist("DEL", f"{{{tag}}}filler")
    logs = list(WORK.glob(f"{replica[0]}-*.log"))
    count = lambda: sum(log.read_text().count("Full resync from master") for log in logs)
    before = count()
    set_up.boot()
    until("a full sync begins", lambda: count() == before)
    set_up.pause(4 if len(set_up.copies) <= 3 else 1.5)
    set_up.cut(set_up.some())


MOMENTS: list[Callable[[SetUp], None]] = [
    during_rewrite,
    one_after_the_other,
    during_full_sync,
    during_recovery,
    at_once,
]


def canary(host: Host) -> None:
    """Checks that the test can fail: with --no-sync-commit, a power loss has to lose writes."""
    set_up = SetUp([host], "--no-sync-commit", random.Random(0))

    def loses_nothing() -> bool:
        set_up.boot()
        set_up.await_writes()
        is_whole = not set_up.lost()
        set_up.cut(set_up.machines)
        return is_whole

    until("a power loss drops what was not fsynced", loses_nothing)
    set_up.end()


def test(program: Path) -> None:
    seed, rounds = (int(number) for number in sys.argv[2:4] or ["1", "1"])
    names = list(SHAPES) if sys.argv[4:] == ["all"] else sys.argv[4:] or list(SHAPES)[:4]
    hosts = make_hosts(program, range(2, 2 + max(SHAPES[name][0] for name in names)))
    os.environ["RINGSLOT_DEFAULTS"] = f"cores {1 + seed % 2}\nmaxclients 1000\nrdb-key-save-delay {KEY_DELAY_US}"
    canary(hosts[0])
    for name in names:
        (count, options), first = SHAPES[name], list(SHAPES).index(name) + seed - 1
        set_up = SetUp(hosts[:count], options, random.Random(f"{seed} {name}"))
        for moment in [founding, *(MOMENTS[(first + at) % len(MOMENTS)] for at in range(rounds))]:
            print(f"--- seed {seed}, {name}: {moment.__name__}", flush=True)
            moment(set_up)
            set_up.assert_recovers()
            if moment is founding:
                set_up.add_ballast()
        set_up.end()


if __name__ == "__main__":
    main(test)
