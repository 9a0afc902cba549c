"""A disk that stands still under `appendfsync always`. docs/manual/persistence.md says what waits, and what goes on."""

import redis
from guest import Guest
from node import Engine, Node
from sandbox import DEADLINE_S, until
from writers import Writers

UNCHANGED = [f"unchanged:{number}" for number in range(8)]
# These commands wait behind a write of the key `changed`, and then have these replies.
WAITING: dict[tuple[str, ...], object] = {
    ("GET", "changed"): "new",
    ("MGET", "changed", UNCHANGED[0]): ["new", "old"],
    ("EVAL", "return redis.call('GET', KEYS[1])", "1", UNCHANGED[0]): "old",
}
# Each round leaves the node a second in which to send a reply too early.
ROUNDS = 5


def frozen_disk(guest: Guest, engine: Engine) -> None:
    node = Node(guest, engine, "--appendonly yes --appendfsync always")
    for key in ["changed", *UNCHANGED]:
        node.ask("SET", key, "old")
    subscriber = send(node, "SUBSCRIBE", "news")
    subscriber.read_response()
    writers = Writers(node)

    guest.run("fsfreeze --freeze /data")
    # The write that a client has under way may have reached the disk before the freeze.
    limits = {key: count + 1 for key, count in writers.acknowledged.items()}
    waiting: list[tuple[str, redis.Connection, object]] = [("GETSET", send(node, "GETSET", "changed", "new"), "old")]
    until("the write has run", lambda: "cmdstat_getset" not in node.ask("INFO", "commandstats"))
    waiting += [(command[0], send(node, *command), reply) for command, reply in WAITING.items()]
    publisher = send(node, "PUBLISH", "news", "text")
    waiting.append(("the subscriber", subscriber, ["message", "news", "text"]))
    until("PUBLISH has run", lambda: "cmdstat_publish" not in node.ask("INFO", "commandstats"))
    for _ in range(ROUNDS):
        guest.run("sleep 1")
        assert send(node, "PING").read_response() == "PONG"
        assert all(node.ask("GET", key) == "old" for key in UNCHANGED)
    early = [name for name, connection, _ in waiting if connection.can_read()]
    early += [key for key, limit in limits.items() if writers.acknowledged[key] > limit]
    assert not early, f"these have got a reply while the disk is frozen: {early}"

    guest.run("fsfreeze --unfreeze /data")
    for name, connection, expected in [*waiting, ("PUBLISH", publisher, 1)]:
        reply = connection.read_response()
        assert reply == expected, f"{name} has got {reply}"
    writers.await_writes()

    # A restart shows that the writes which have waited are in the AOF.
    node.crash()
    writers.stop()
    node.start()
    writers.assert_nothing_is_lost(node)
    assert node.ask("GET", "changed") == "new"


def send(node: Node, *command: str) -> redis.Connection:
    """Sends a command on a new connection, and returns that without waiting for the reply."""
    connection = redis.Connection("127.0.0.1", node.port, socket_timeout=DEADLINE_S, decode_responses=True)
    connection.send_command(*command)
    return connection
