"""A node in a guest. It runs as an ordinary user, with the default limits of the kernel."""

from typing import Any, Literal

import redis
from guest import PORTS, Guest
from redis.backoff import NoBackoff
from redis.retry import Retry
from sandbox import DEADLINE_S, until

Engine = Literal["io_uring", "epoll"]
CORES = 2


class Node:
    def __init__(self, guest: Guest, engine: Engine, options: str, port: int = PORTS[0]) -> None:
        """Makes the node's directory, and starts the node."""
        self.guest = guest
        self.engine = engine
        self.options = options
        self.port = port
        guest.run(f"mkdir /data/{port} && chown ringslot /data/{port} && sync")
        self.start()

    def start(self) -> None:
        """Starts the process, and waits until it has loaded its data. Fails if it has taken the wrong engine."""
        command = f"ringslot --port {self.port} --dir /data/{self.port} --cores {CORES} --protected-mode no"
        # The node has to choose io_uring by itself.
        command += " --min-active-cores all"
        command += " --io-engine epoll" if self.engine == "epoll" else ""
        self.pid = int(self.guest.run(f"su ringslot -c 'exec {command} {self.options}' >/dev/console 2>&1 & echo $!"))
        self.client = self.connect()
        until(f"node {self.port} has started", self.obstacle_to_start)
        info = self.ask("INFO", "server")
        assert (info["multiplexing_api"], info["cores"]) == (self.engine, CORES), info
        assert self.guest.run(f"stat -c %U /proc/{info['process_id']}").strip() == "ringslot"

    def connect(self) -> redis.Redis:
        """Returns a new client, which never sends a command twice."""
        once = Retry(NoBackoff(), 0)
        return redis.Redis("127.0.0.1", self.port, socket_timeout=DEADLINE_S, retry=once, decode_responses=True)

    def ask(self, *command: str | int) -> Any:
        return self.client.execute_command(*command)

    def await_fields(self, what: str, command: str, **expected: object) -> None:
        """Waits until the reply to INFO or CLUSTER INFO has these fields."""

        def differences() -> dict[str, object]:
            fields = self.ask(command)
            return {name: fields.get(name) for name, value in expected.items() if str(fields.get(name)) != str(value)}

        until(f"node {self.port} {what}", differences)

    def signal(self, name: str) -> None:
        self.guest.run(f"kill -{name} {self.pid}")

    def crash(self) -> None:
        self.signal("KILL")
        until(f"node {self.port} has ended", self.is_running)

    def is_running(self) -> bool:
        return bool(self.guest.run(f"test ! -d /proc/{self.pid} || echo yes"))

    def obstacle_to_start(self) -> object:
        assert self.is_running(), f"node {self.port} has ended"
        try:
            return self.ask("INFO", "persistence")["loading"]
        except redis.ConnectionError as error:
            return error
