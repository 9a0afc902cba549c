"""Failovers in a cluster of three primaries, of which the first has a replica.

A crash closes the links of the bus, so it tests the sockets. Silence is noticed by the timers of the bus alone.
"""

from guest import PORTS, Guest
from node import Engine, Node
from redis.crc import key_slot
from sandbox import until
from writers import Writers

SLOTS = [range(5461), range(5461, 10923), range(10923, 16384)]
KEYS = [key for number in range(24) if key_slot((key := f"list:{number}").encode()) in SLOTS[0]]


def crashed_primary(guest: Guest, engine: Engine) -> None:
    primary, *voters, replica = form_cluster(guest, engine)
    writers = Writers(primary, KEYS, replicas=1)
    primary.crash()
    await_promotion(replica, voters)
    primary.start()
    check_return(primary, replica, writers)


def silent_primary(guest: Guest, engine: Engine) -> None:
    primary, *voters, replica = form_cluster(guest, engine)
    writers = Writers(primary, KEYS, replicas=1)
    primary.signal("STOP")
    await_promotion(replica, voters)
    primary.signal("CONT")
    check_return(primary, replica, writers)


def form_cluster(guest: Guest, engine: Engine) -> list[Node]:
    """Returns the three primaries, and then the replica."""
    nodes = [Node(guest, engine, "--cluster-enabled yes", port) for port in PORTS]
    *primaries, replica = nodes
    for epoch, (node, slots) in enumerate(zip(primaries, SLOTS, strict=True), start=1):
        node.ask("CLUSTER SET-CONFIG-EPOCH", epoch)
        node.ask("CLUSTER ADDSLOTSRANGE", slots[0], slots[-1])
        replica.ask("CLUSTER MEET", "127.0.0.1", node.port)
    for node in nodes:
        node.await_fields("has joined", "CLUSTER INFO", cluster_state="ok", cluster_known_nodes=len(nodes))
    replica.ask("CLUSTER REPLICATE", primaries[0].ask("CLUSTER MYID"))
    await_replication(replica, primaries[0])
    await_role(replica, "slave", primaries)
    return nodes


def await_role(node: Node, role: str, observers: list[Node]) -> None:
    def flags_at(observer: Node) -> str:
        return observer.ask("CLUSTER NODES").get(f"127.0.0.1:{node.port}", {}).get("flags", "unknown")

    until(f"the others list {node.port} as {role}", lambda: set(map(flags_at, observers)) - {role})


def await_replication(replica: Node, primary: Node) -> None:
    replica.await_fields("follows its primary", "INFO", master_port=primary.port, master_link_status="up")


def await_promotion(replica: Node, voters: list[Node]) -> None:
    await_role(replica, "master", voters)
    for node in [replica, *voters]:
        node.await_fields("serves", "CLUSTER INFO", cluster_state="ok")


def check_return(former: Node, successor: Node, writers: Writers) -> None:
    """Checks that the former primary becomes a replica, and that both nodes have the old writes and new ones."""
    await_replication(former, successor)
    writers.stop()
    writers.assert_nothing_is_lost(successor)
    writers = Writers(successor, KEYS, replicas=1)
    writers.stop()
    former.ask("READONLY")
    writers.assert_nothing_is_lost(former)
