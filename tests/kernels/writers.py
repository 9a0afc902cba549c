"""Clients that write all the time, and keep account of each write that was acknowledged.

Each client appends 0, 1, 2 and so on to a list of its own, one write at a time. So the list shows a write that is
lost, repeated or out of order.
"""

from threading import Thread

import redis
from node import Node
from sandbox import until

# These keys have different slots, so that each core has some of them.
KEYS = [f"list:{number}" for number in range(8)]


class Writers:
    """With `replicas`, a write counts only when WAIT has confirmed it for that many."""

    def __init__(self, node: Node, keys: list[str] = KEYS, replicas: int = 0) -> None:
        """Goes on with the lists that the node has, and waits for the first writes."""
        self.replicas = replicas
        self.acknowledged: dict[str, int] = {key: node.ask("LLEN", key) for key in keys}
        self.errors: list[redis.RedisError] = []
        self.is_stopped = False
        self.threads = [Thread(target=self.write, args=(node.connect(), key), daemon=True) for key in keys]
        for thread in self.threads:
            thread.start()
        self.await_writes()

    def await_writes(self, count: int = 10) -> None:
        """Waits until each client has made `count` more writes. Fails if a client has got an error."""
        before = dict(self.acknowledged)

        def behind() -> list[str]:
            assert not self.errors, self.errors
            return [key for key in before if self.acknowledged[key] < before[key] + count]

        until("all clients have written", behind)

    def stop(self) -> None:
        """Waits until the last write of each client has a reply, or has lost its connection."""
        self.is_stopped = True
        for thread in self.threads:
            thread.join()
        assert not any(isinstance(error, redis.TimeoutError) for error in self.errors), "a write has got no reply"

    def lost(self, node: Node) -> int:
        """Returns how many acknowledged writes the node lacks. Fails if a list has a gap, or an item twice."""
        lost = 0
        for key, count in dict(self.acknowledged).items():
            items = node.ask("LRANGE", key, 0, -1)
            assert items == [str(number) for number in range(len(items))], f"{key} is damaged: {items}"
            lost += max(0, count - len(items))
        return lost

    def assert_nothing_is_lost(self, node: Node) -> None:
        lost = self.lost(node)
        assert not lost, f"node {node.port} lacks {lost} of {sum(self.acknowledged.values())} acknowledged writes"

    def write(self, client: redis.Redis, key: str) -> None:
        try:
            while not self.is_stopped:
                client.rpush(key, self.acknowledged[key])
                if self.replicas and client.wait(self.replicas, 0) != self.replicas:
                    raise redis.ResponseError("WAIT has not confirmed the write")
                self.acknowledged[key] += 1
        except redis.RedisError as error:
            self.errors.append(error)
