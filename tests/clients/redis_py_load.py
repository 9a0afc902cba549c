"""Reads and writes all the time with the RedisCluster class of redis-py: redis_py_load.py PORT KEYS [CA CERT KEY].

With the three files, it connects by TLS. Each line of standard input is an order:

    fill     write every key once
    count    write with INCR from now on, which shows a write that is done twice
    run      read a key and write it, key after key, until the next order
    steady   do the same, and answer when a thousand keys in a row had no error
    rest     stop
    verify   read every key

The answer to each order is one line: the order, then `writes=N errors=N lost=N gap_ms=N last=TEXT`, counted from the
start. A key counts as lost if its value is lower than the last acknowledged write. The gap is the longest time between
two acknowledged writes.
"""

import queue
import sys
import threading
import time

from redis.cluster import RedisCluster
from redis.exceptions import RedisError

PORT, KEYS = int(sys.argv[1]), int(sys.argv[2])
TLS = dict(zip(("ssl_ca_certs", "ssl_certfile", "ssl_keyfile"), sys.argv[3:]))
IN_A_ROW = 1_000
BATCH = 500

orders = queue.Queue()


def listen():
    for line in sys.stdin:
        orders.put(line.strip())
    orders.put("end")


class Load:
    def __init__(self):
        self.cluster = RedisCluster(host="127.0.0.1", port=PORT, ssl=bool(TLS), **TLS)
        # For each key the last acknowledged write, and the last one that was tried.
        self.acknowledged = [0] * KEYS
        self.tried = [0] * KEYS
        self.number = self.writes = self.errors = self.lost = self.in_a_row = 0
        self.gap = 0.0
        self.increments = False
        self.wrote_at = None
        self.last = "-"

    def answer(self, order):
        last = self.last.replace("\n", " ")
        print(
            f"{order} writes={self.writes} errors={self.errors} lost={self.lost} gap_ms={self.gap * 1000:.0f} last={last}"
        )
        sys.stdout.flush()

    def batches(self, add):
        for start in range(0, KEYS, BATCH):
            numbers = range(start, min(start + BATCH, KEYS))
            pipeline = self.cluster.pipeline()
            for number in numbers:
                add(pipeline, f"redis-py:{number}")
            yield numbers, pipeline.execute()

    def fill(self):
        self.writes += sum(len(numbers) for numbers, _ in self.batches(lambda p, key: p.set(key, 0)))

    def count(self):
        self.increments = True

    def verify(self):
        for numbers, values in self.batches(lambda p, key: p.get(key)):
            for number, value in zip(numbers, values):
                self.compare(number, value)

    def compare(self, number, value):
        """Counts a key as lost if its value cannot be right. A write without an answer may have happened or not."""
        value = int(value or -1)
        if not self.acknowledged[number] <= value <= self.tried[number]:
            self.lost += 1
            self.last = f"key {number} holds {value}, not {self.acknowledged[number]}"
            self.acknowledged[number] = value

    def step(self):
        number = self.number = (self.number + 1) % KEYS
        key = f"redis-py:{number}"
        try:
            self.compare(number, self.cluster.get(key))
            self.tried[number] += 1
            if self.increments:
                self.cluster.incr(key)
            else:
                self.cluster.set(key, self.tried[number])
        except (RedisError, OSError) as error:
            self.errors += 1
            self.in_a_row = 0
            self.last = f"{type(error).__name__}: {error}"
            return
        self.acknowledged[number] = self.tried[number]
        now = time.monotonic()
        self.gap = max(self.gap, now - (self.wrote_at or now))
        self.wrote_at = now
        self.writes += 1
        self.in_a_row += 1


load = Load()
threading.Thread(target=listen, daemon=True).start()
order = "rest"
while True:
    if order in ("run", "steady"):
        load.step()
        if order == "steady" and load.in_a_row >= IN_A_ROW:
            load.answer(order)
            order = "run"
        if orders.empty():
            continue
    order = orders.get()
    if order == "end":
        break
    if order == "steady":
        load.in_a_row = 0
        continue
    if order == "rest":
        load.wrote_at = None
    elif order != "run":
        getattr(load, order)()
    load.answer(order)
