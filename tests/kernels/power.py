"""Power cuts under writes. After each, the node has to start from the same disk without help."""

from guest import Guest
from node import Engine, Node
from writers import Writers

# With the delay for each of these keys, a rewrite takes longer than any situation.
MORE_KEYS = {f"key:{number}": f"{number:100}" for number in range(2000)}
KEY_DELAY_US = 1_000_000


def power_cuts(guest: Guest, engine: Engine) -> None:
    node = Node(guest, engine, "--appendonly yes --appendfsync always")
    node.client.mset(MORE_KEYS)
    for reach_moment in [between_rewrites, during_rewrite, after_rewrite]:
        print(f"a power cut {reach_moment.__name__}")
        writers = Writers(node)
        reach_moment(node, writers)
        cut_and_restart(node, writers)
        writers.assert_nothing_is_lost(node)
        assert node.client.mget(list(MORE_KEYS)) == list(MORE_KEYS.values())
    Writers(node).stop()


def canary(guest: Guest, engine: Engine) -> None:
    """Checks that the test can fail: without fsync, a power cut has to lose writes."""
    # Otherwise the kernel might write its page cache back just before the cut.
    guest.run("sysctl -w vm.dirty_writeback_centisecs=0")
    node = Node(guest, engine, "--appendonly yes --appendfsync no")
    writers = Writers(node)
    cut_and_restart(node, writers)
    lost = writers.lost(node)
    print(f"{lost} of {sum(writers.acknowledged.values())} acknowledged writes are lost")
    assert lost, "these power cuts cannot show that an fsync is missing"


def between_rewrites(_node: Node, writers: Writers) -> None:
    writers.await_writes()


def during_rewrite(node: Node, writers: Writers) -> None:
    node.ask("CONFIG SET", "rdb-key-save-delay", KEY_DELAY_US)
    node.ask("BGREWRITEAOF")
    node.await_fields("rewrites its AOF", "INFO", aof_rewrite_in_progress=1)
    writers.await_writes()
    assert node.ask("INFO")["aof_rewrite_in_progress"], "the rewrite has ended before the power cut"


def after_rewrite(node: Node, writers: Writers) -> None:
    """The cut comes at once, so that the new files are on the disk only if the node has fsynced them."""
    node.ask("BGREWRITEAOF")
    done = {"aof_rewrites": 1, "aof_rewrite_in_progress": 0, "aof_last_bgrewrite_status": "ok"}
    node.await_fields("has rewritten its AOF", "INFO", **done)
    writers.await_writes(2)


def cut_and_restart(node: Node, writers: Writers) -> None:
    node.guest.cut_power()
    writers.stop()
    node.guest.boot()
    node.start()
