"""Starts and stops the servers of a measurement, and reads their CPU time."""

import contextlib
import random
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from link import Link

PATIENCE_SECONDS = 60
# Below the ports that the kernel gives to outgoing connections, of which redis-benchmark leaves many behind.
PORTS, TLS_PORTS = range(22000, 31000), range(31000, 32000)
CLUSTER_BUS_OFFSET = 10000

# A program that is told to end stops its servers first.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))


def cpu_seconds(pid: int) -> float:
    """Returns the user and system time of all threads of a process."""
    # This is the number of the clock that clock_getcpuclockid(3) returns, which Python lacks.
    return time.clock_gettime(~pid << 3 | 2)


def pinned(processors: Sequence[int]) -> list[str]:
    """Returns the start of a command that runs on these processors, or on all if there are none."""
    return ["taskset", "-c", ",".join(map(str, processors))] if processors else []


def free_port(ports: range = PORTS) -> int:
    """Returns a port that is free, as is its cluster bus."""
    for port in random.sample(ports, 100):
        with contextlib.suppress(OSError), socket.socket() as clients, socket.socket() as bus:
            clients.bind(("127.0.0.1", port))
            bus.bind(("127.0.0.1", port + CLUSTER_BUS_OFFSET))
            return port
    sys.exit(f"no free port from {ports.start} to {ports.stop}")


@contextlib.contextmanager
def tls() -> Iterator[tuple[list[str], list[str]]]:
    """Makes a certificate that is its own CA, which both sides show.

    Yields the options that give a server a port for TLS, and those with which redis-benchmark connects to that port.
    """
    with tempfile.TemporaryDirectory(prefix="ringslot-bench-") as directory:
        cert, key, port = f"{directory}/tls.crt", f"{directory}/tls.key", str(free_port(TLS_PORTS))
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=bench"]
        subprocess.run([*request, "-out", cert, "-keyout", key], check=True, capture_output=True)
        yield (
            ["--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert],
            ["-p", port, "--tls", "--cacert", cert, "--cert", cert, "--key", key],
        )


@dataclass(frozen=True)
class Server:
    """A server that runs."""

    process: subprocess.Popen[bytes]
    port: int
    log: Path

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.process.pid)

    def ask(self, *words: str) -> Any:
        with Link(self.port, PATIENCE_SECONDS) as link:
            return link.call(*words)

    def wait_for(self, answer: str, *words: str) -> None:
        """Repeats a command until its reply has this text. Ends the program if the server ends, or takes too long."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if answer in self.ask(*words):
                    return
            time.sleep(0.01)
        self.fail(f"does not answer {answer} to {shlex.join(words)}")

    def own_all_slots(self) -> None:
        self.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        self.wait_for("cluster_state:ok", "CLUSTER", "INFO")

    def shut_down(self) -> None:
        """Has the server end by itself. Ends the program if the server does not end well."""
        self.process.terminate()
        if code := self.process.wait(PATIENCE_SECONDS):
            self.fail(f"has ended with {code}")

    def fail(self, what: str) -> None:
        sys.exit(f"{self.process.args!r} {what}:\n{self.log.read_text()[-2000:]}")


@contextlib.contextmanager
def server(command: Sequence[str], processors: Sequence[int] = ()) -> Iterator[Server]:
    """Runs a server on a free port of the loopback interface, in a temporary directory. Kills it afterwards."""
    port = free_port()
    common = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--repl-diskless-sync-delay", "0"]
    with tempfile.TemporaryDirectory(prefix="ringslot-bench-") as directory:
        log = Path(directory) / "log"
        with log.open("w") as output:
            words = [*pinned(processors), *command, *common]
            process = subprocess.Popen(words, cwd=directory, stdout=output, stderr=subprocess.STDOUT)
        try:
            started = Server(process, port, log)
            started.wait_for("PONG", "PING")
            yield started
        finally:
            process.kill()
            process.wait()


@contextlib.contextmanager
def replica(primary: Server, command: Sequence[str], processors: Sequence[int] = ()) -> Iterator[Server]:
    """Runs a replica, and yields it when it has the data of its primary."""
    with server([*command, "--replicaof", "127.0.0.1", str(primary.port)], processors) as started:
        started.wait_for("master_link_status:up", "INFO", "replication")
        # After a full sync without a file, Redis sends no writes until the replica has acknowledged.
        with Link(primary.port, PATIENCE_SECONDS) as link:
            link.call("SET", "replicated", "1")
            if link.call("WAIT", "1", str(PATIENCE_SECONDS * 500)) != 1:
                started.fail("gets no writes")
        yield started
