"""A client that writes to all shards all the time, and keeps account of each write that was acknowledged."""

import itertools
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

import redis
from pod import Pod
from redis.backoff import NoBackoff
from redis.retry import Retry
from sandbox import until

# The slots of these hash tags are spread evenly, so that each shard has some of them.
TAGS = [
    next(tag for tag in map(str, itertools.count()) if redis.crc.key_slot(tag.encode()) // 512 == part)
    for part in range(32)
]


class Client:
    """It tries each of `logins` at each pod, because the pods differ while a rollout changes a password."""

    def __init__(self, pods: Callable[[], list[Pod]]) -> None:
        self.pods = pods
        self.logins: list[dict[str, Any]] = []
        self.acknowledged: dict[str, list[str]] = {tag: [] for tag in TAGS}
        self.connections: dict[str, redis.Redis] = {}
        self.owners: dict[str, str] = {}
        # Whoever has this lock keeps the client from writing.
        self.pause = threading.Lock()
        threading.Thread(target=self.write_forever, daemon=True).start()

    def connect(self, pod: Pod, login: dict[str, Any]) -> redis.Redis:
        once = Retry(NoBackoff(), 0)
        return redis.Redis(pod.network.ip, socket_timeout=10, socket_connect_timeout=2, retry=once, **login)

    def accepts(self, pod: Pod, login: dict[str, Any]) -> bool:
        try:
            with self.connect(pod, login) as connection:
                return bool(connection.ping())
        except redis.RedisError:
            return False

    def ask(self, pod: Pod, *command: str) -> Any:
        """Returns the reply of a pod, or None if it gives an error or no reply."""
        if pod.uid not in self.connections:
            if not (login := next((one for one in self.logins if self.accepts(pod, one)), None)):
                return None
            self.connections[pod.uid] = self.connect(pod, login)
        try:
            return self.connections[pod.uid].execute_command(*command)
        except (redis.RedisError, KeyError) as error:
            if not isinstance(error, redis.ResponseError):
                self.connections.pop(pod.uid, None)
            return None

    def ask_owner(self, tag: str, *command: str) -> Any:
        for pod in sorted(self.pods(), key=lambda pod: pod.name != self.owners.get(tag)):
            if pod.is_running and (reply := self.ask(pod, *command)) is not None:
                self.owners[tag] = pod.name
                return reply
        return None

    def write_forever(self) -> None:
        for number, tag in enumerate(itertools.cycle(TAGS)):
            key = f"{{{tag}}}{number}"
            with self.pause:
                is_written = self.ask_owner(tag, "SET", key, key)
                if is_written:
                    self.acknowledged[tag].append(key)
            time.sleep(0.02 if is_written else 0.1)

    def forget(self, tags: Iterable[str]) -> None:
        """Takes the writes with these tags out of the account, when they are lost as the manual says."""
        with self.pause:
            for tag in tags:
                self.acknowledged[tag] = []

    def await_writes(self) -> None:
        before = {tag: len(keys) for tag, keys in self.acknowledged.items()}
        until("all shards take writes", lambda: [tag for tag in TAGS if len(self.acknowledged[tag]) < before[tag] + 2])

    def lost(self) -> dict[str, list[str]]:
        """Waits until all shards serve. Returns the keys that were acknowledged and are missing, by their tags."""
        self.await_writes()
        missing: dict[str, list[str]] = {}

        def read() -> list[str]:
            for tag in set(TAGS) - set(missing):
                keys = list(self.acknowledged[tag])
                if values := self.ask_owner(tag, "MGET", *keys):
                    missing[tag] = [key for key, value in zip(keys, values, strict=True) if value != key.encode()]
            return [tag for tag in TAGS if tag not in missing]

        until("all keys are read", read)
        return {tag: keys for tag, keys in missing.items() if keys}

    def assert_nothing_is_lost(self) -> None:
        lost, total = sum(map(len, self.lost().values())), sum(map(len, self.acknowledged.values()))
        assert not lost, f"{lost} of {total} acknowledged writes are lost"
        print(f"        all {total} acknowledged writes are there", flush=True)
