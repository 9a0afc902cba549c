"""The connection that all examples use: a cluster client that outlasts a failover.

A command whose reply was lost is sent again, so it may run twice. Each example says why that does no harm.
"""

import os
import time
from collections.abc import Callable
from typing import Any, TypeVar

from redis import exceptions
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry

# How long a command is tried. This must be longer than a failover: cluster-node-timeout and a few seconds.
RETRY_S = 30
PAUSE_S = 0.2

# Without timeouts, the client waits for many minutes for a machine that has lost power.
NODE_OPTIONS: dict[str, Any] = {
    "password": os.environ.get("RINGSLOT_PASSWORD"),
    "decode_responses": True,
    "socket_connect_timeout": 2,
    "socket_timeout": 5,
    # The examples read some replies in the shape that RESP2 gives them.
    "protocol": 2,
}

# The errors that end when a replica has been promoted or a slot has moved. MovedError is a kind of AskError.
TRANSIENT = (
    exceptions.ConnectionError,
    exceptions.TimeoutError,
    exceptions.ClusterError,
    exceptions.AskError,
    exceptions.RedisClusterException,
)

T = TypeVar("T")


class Cluster(RedisCluster):
    """RedisCluster repeats a command without a pause, so its retries are used up long before a failover ends."""

    def execute_command(self, *args: Any, **kwargs: Any) -> Any:
        return self.with_retries(lambda: RedisCluster.execute_command(self, *args, **kwargs))

    def with_retries(self, action: Callable[[], T]) -> T:
        """Calls `action` until it succeeds, each time with a new map of slots. Raises its error after RETRY_S."""
        deadline = time.monotonic() + RETRY_S
        has_failed = False
        while True:
            try:
                if has_failed:
                    self.nodes_manager.initialize()
                return action()
            except TRANSIENT as error:
                # No retry mends a wrong password, or keys of different slots.
                is_final = isinstance(error, exceptions.AuthenticationError) or "same key slot" in str(error)
                if is_final or time.monotonic() > deadline:
                    raise
                has_failed = True
                time.sleep(PAUSE_S)

    def write_replicated(self, command: str, key: str, *args: str | int) -> None:
        """Runs a write, and returns when the replicas of its primary have it, so that a failover does not undo it."""

        def attempt() -> None:
            primary = self.get_redis_connection(self.get_node_from_key(key))
            replicas = count_replicas(primary.execute_command("INFO", "replication"))
            # WAIT covers the writes of its own connection. A pipeline sends both commands on the same one.
            pipeline = primary.pipeline(transaction=False)
            pipeline.execute_command(command, key, *args)
            pipeline.wait(replicas, 1000)
            if pipeline.execute()[1] < replicas:
                raise exceptions.TimeoutError("a replica has not confirmed the write")

        self.with_retries(attempt)


def count_replicas(info: dict[str, Any]) -> int:
    """Counts the replicas that have answered in the last ten seconds. A dead replica must not stop all writes."""
    replicas = [value for value in info.values() if isinstance(value, dict)]
    return sum(replica.get("state") == "online" and replica["lag"] < 10 for replica in replicas)


def connect() -> Cluster:
    """Connects to the cluster of the nodes in RINGSLOT_ADDRESS: host:port, or several with commas between them."""
    addresses = [text.rpartition(":") for text in os.environ.get("RINGSLOT_ADDRESS", "127.0.0.1:7000").split(",")]
    nodes = [ClusterNode(host, int(port)) for host, _, port in addresses]
    return Cluster(startup_nodes=nodes, retry=Retry(NoBackoff(), 0), **NODE_OPTIONS)
