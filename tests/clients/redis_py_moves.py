"""Reads and writes on a cluster while redis-cli moves slots: redis_py_moves.py cluster PORT.

redis-py asks each node to be told of slots that move (CLIENT MAINT_NOTIFICATIONS). So it fetches the new map of slots by
itself, and a client that has left these slots alone meanwhile meets no MOVED.
"""

import random
import subprocess
import threading
import time

from checks import PORT, REPLY_DEADLINE_S, check, finish
from redis import Redis
from redis.cluster import RedisCluster

CLIENTS = 3
KEYS = 5000
SLOTS = 400


def connect() -> RedisCluster:
    """Returns a new client that speaks RESP3, which has messages that no command has asked for."""
    return RedisCluster(host="127.0.0.1", port=PORT, socket_timeout=REPLY_DEADLINE_S, protocol=3)


def count_redirections(nodes: list[Redis]) -> int:
    """Returns how many commands the nodes have answered with MOVED."""
    counts = [node.info("errorstats").get("errorstat_MOVED", {"count": 0})["count"] for node in nodes]
    return sum(counts)


def work(client: RedisCluster, seed: int, stop: threading.Event) -> None:
    """Reads and writes keys until the event is set."""
    choice = random.Random(seed)
    while not stop.is_set():
        number = choice.randrange(KEYS)
        client.set(f"key:{number}", number)
        value = client.get(f"key:{number}")
        check(value == str(number).encode(), f"key:{number} is {value}")


def main() -> None:
    nodes = [Redis(host=node.host, port=node.port) for node in connect().get_primaries()]
    names = [node.execute_command("CLUSTER", "MYID").decode() for node in nodes]
    bystander, stop = connect(), threading.Event()
    bystander.ping(target_nodes=RedisCluster.PRIMARIES)
    threads = [threading.Thread(target=work, args=(connect(), seed, stop)) for seed in range(CLIENTS)]
    for thread in threads:
        thread.start()
    command = ["redis-cli", "--cluster", "reshard", f"127.0.0.1:{PORT}", "--cluster-yes"]
    command += ["--cluster-from", names[0], "--cluster-to", names[1], "--cluster-slots", str(SLOTS)]
    check(subprocess.run(command, capture_output=True, check=False).returncode == 0, "redis-cli moves the slots")
    # Clients hear of the last slots a second later.
    time.sleep(3)
    stop.set()
    for thread in threads:
        thread.join()
    before = count_redirections(nodes)
    bystander.ping(target_nodes=RedisCluster.PRIMARIES)
    for number in range(KEYS):
        bystander.get(f"key:{number}")
    redirections = count_redirections(nodes) - before
    check(redirections == 0, f"{redirections} commands were redirected with MOVED")
    finish()


main()
