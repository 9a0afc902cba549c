"""Chat rooms by Pub/Sub, each with a short history.

- A script stores and publishes a message on the primary of its room, so all members get the same order. The cluster
  passes the message to all nodes, so a member can subscribe on any node.
- Each message has an id, so a script that is sent twice publishes once.
- Pub/Sub delivers at most once: a member misses what is said while it reconnects. The history has the last messages,
  except those that a failover has lost. If no message may be missed, use a stream, as jobs.py does.
"""

import json
import uuid
from typing import NamedTuple, cast

from connection import NODE_OPTIONS, TRANSIENT, Cluster, connect
from redis import ConnectionPool, exceptions
from redis.client import PubSub

HISTORY_LENGTH = 100
HISTORY_TTL_S = 7 * 24 * 3600
SILENCE_S = 5

# The channel has the same name as the list.
SAY = """
if redis.call('LPOS', KEYS[1], ARGV[1]) then return end
redis.call('RPUSH', KEYS[1], ARGV[1])
redis.call('LTRIM', KEYS[1], -ARGV[2], -1)
redis.call('EXPIRE', KEYS[1], ARGV[3])
redis.call('PUBLISH', KEYS[1], ARGV[1])
"""


class Message(NamedTuple):
    id: str
    user: str
    text: str


class Room:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.key = f"chat:{name}"

    def say(self, user: str, text: str) -> None:
        message = json.dumps({"id": str(uuid.uuid4()), "user": user, "text": text})
        self.cluster.eval(SAY, 1, self.key, message, HISTORY_LENGTH, HISTORY_TTL_S)

    def history(self) -> list[Message]:
        """Returns the last messages, the oldest first. Join before you call this, and drop ids that you get twice."""
        return [Message(**json.loads(text)) for text in cast(list[str], self.cluster.lrange(self.key, 0, -1))]


class Member:
    """A subscription to a room, on a connection of its own. It gets what is said after the constructor returns."""

    def __init__(self, room: Room) -> None:
        self.room = room
        self.pubsub = room.cluster.with_retries(self._subscribe)

    def receive(self) -> Message:
        """Waits for the next message. If the node fails, subscribes on another one."""
        while True:
            try:
                event = self.pubsub.get_message(timeout=SILENCE_S)
                if event is None:
                    # Only a PING tells a quiet room from a machine that has lost power.
                    self.pubsub.ping()
                    event = next_event(self.pubsub)
                if event["type"] == "message":
                    return Message(**json.loads(event["data"]))
            except TRANSIENT:
                self.pubsub.close()
                self.pubsub = self.room.cluster.with_retries(self._subscribe)

    def leave(self) -> None:
        self.pubsub.close()

    def _subscribe(self) -> PubSub:
        # A connection of cluster.pubsub() reconnects, and loses messages, whenever the client fetches the map of slots.
        node = self.room.cluster.get_random_node()
        pubsub = PubSub(ConnectionPool(host=node.host, port=node.port, **NODE_OPTIONS))
        pubsub.subscribe(self.room.key)
        next_event(pubsub)  # subscribe does not wait for the node's confirmation.
        return pubsub


def next_event(pubsub: PubSub) -> dict[str, str]:
    event = pubsub.get_message(timeout=SILENCE_S)
    if event is None:
        raise exceptions.TimeoutError("the node does not answer")
    return event


def main() -> None:
    cluster = connect()
    room = Room(cluster, str(uuid.uuid4()))
    room.say("ada", "Is anybody here?")
    bob = Member(room)
    history = room.history()
    for message in history:
        print(f"Bob reads in the history: <{message.user}> {message.text}")
    room.say("ada", "Hello, Bob!")
    # A message of the history may still have been on its way to Bob's node when he joined.
    message = bob.receive()
    while message in history:
        message = bob.receive()
    print(f"Bob receives: <{message.user}> {message.text}")
    bob.leave()
    cluster.delete(room.key)


if __name__ == "__main__":
    main()
