"""Checks what the Python programs in examples/ promise. examples.mjs has the same checks for Node.

CHECKS names the functions of this file to run. PYTHONPATH has the folder of the examples, and RINGSLOT_ADDRESS a node.
"""

import logging
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import jobs
from cache import Cache
from chat import HISTORY_LENGTH, Member, Room
from checks import check, check_equal, finish
from connection import connect
from leaderboard import Leaderboard
from rate_limiter import RateLimiter
from redis import Redis
from sessions import Sessions, key_of

HOUR_MS = 3_600_000

cluster = connect()
# The jobs that fail here do so on purpose.
logging.disable()


def until(done):
    while not done():
        time.sleep(0.02)


def at_once(count, action):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(action, range(count)))


def fail(*_):
    raise ValueError("on purpose")


class Twice:
    """A client that sends each SET and EVAL twice, as a client does when the first reply is lost."""

    def __getattr__(self, name):
        method = getattr(cluster, name)
        if name not in ("set", "eval"):
            return method
        return lambda *args, **options: [method(*args, **options) for _ in range(2)][1]


def check_cache():
    cache = Cache(Twice(), ttl_ms=HOUR_MS, lease_ms=HOUR_MS)
    calls, has_asked = [], set()

    class Watched(Twice):
        def get(self, key):
            found = cluster.get(key)
            has_asked.add(threading.get_ident())
            return found

    def slow_api():
        calls.append(1)
        until(lambda: len(has_asked) == 10)
        return {"n": 1}

    watched = Cache(Watched(), ttl_ms=HOUR_MS, lease_ms=HOUR_MS)
    check_equal(at_once(10, lambda _: watched.get("hot", slow_api)), [{"n": 1}] * 10, "the answers in a stampede")
    check_equal(len(calls), 1, "calls of the API in a stampede")
    check(0 < cluster.pttl("cache:hot") <= HOUR_MS, "a value expires")
    check_equal([cache.get("none", lambda: None), cache.get("none", fail)], [None, None], "a cached null")

    try:
        cache.get("broken", fail)
        check(False, "the caller gets the error of the API")
    except ValueError:
        check_equal(cluster.exists("cache:broken"), 0, "leases after an error")

    def overtaken():
        check(cluster.pttl("cache:changed") > 0, "a lease expires")
        cache.invalidate("changed")
        return "old"

    cache.get("changed", overtaken)
    check_equal(cache.get("changed", lambda: "new"), "new", "the value after an invalidation during a load")
    cluster.set("cache:orphan", "lease:of a dead caller", px=100)
    check_equal(cache.get("orphan", lambda: 7), 7, "the value after a lease has expired")


def check_sessions():
    sessions = Sessions(cluster)
    token, other = sessions.login("ada"), sessions.login("ada")
    check(0 < cluster.ttl(key_of(token)) <= sessions.idle_s, "a new session expires")
    cluster.expire(key_of(token), 600)
    check_equal(sessions.user_of(token), "ada", "the user of a session")
    check(cluster.ttl(key_of(token)) > 600, "use renews a session")
    sessions.logout(token)
    check_equal([sessions.user_of(t) for t in (token, other, "a guess")], [None, "ada", None], "users after a logout")
    idle = Sessions(cluster, idle_s=1).login("bob")
    until(lambda: not cluster.exists(key_of(idle)))
    check_equal(sessions.user_of(idle), None, "the user of an idle session")
    old = Sessions(cluster, max_age_s=-3600).login("cy")
    check_equal(sessions.user_of(old), None, "the user of a session that is too old")


def check_rate_limiter():
    limiter, key = RateLimiter(Twice(), "api", limit=5, window_ms=HOUR_MS), "rate:api:ada"
    decisions = at_once(20, lambda _: limiter.take("ada"))
    check_equal(sum(decision.allowed for decision in decisions), 5, "allowed requests")
    check(all(d.allowed or d.retry_after_ms > 0 and d.remaining == 0 for d in decisions), "refusals say when to retry")
    check_equal(limiter.take("bob"), (True, 4, 0), "the decision for another client")
    check(0 < cluster.pttl(key) <= HOUR_MS, "the key of a client expires")
    cluster.zincrby(key, -2 * HOUR_MS, cluster.zrange(key, 0, 0)[0])
    check_equal([limiter.take("ada").allowed for _ in range(2)], [True, False], "after one request has left the window")


def check_leaderboard():
    board = Leaderboard(Twice(), "week")
    at_once(20, lambda number: board.award(f"match-{number % 10}", "ada", 1))
    for player, points in [("bob", 7), ("cy", 7), ("dee", 2)]:
        board.award(player, player, points)
    expected = [(1, "ada", 10), (2, "cy", 7), (2, "bob", 7), (4, "dee", 2)]
    check_equal(board.top(10), expected, "the whole board")
    check_equal([board.top(2), board.top(0)], [expected[:2], []], "the top of the board")
    check_equal([board.standing(player) for _, player, _ in expected], expected, "the standings")
    check_equal(board.standing("nobody"), None, "the standing of a stranger")
    check(cluster.ttl(board.key) > 0 and cluster.ttl(f"{board.key}:award:bob") > 0, "boards and ids expire")


def drain(worker, handle):
    while cluster.xlen(worker.key):
        worker.work(handle)


def check_jobs():
    ids, done = [jobs.add(cluster, "mail", number) for number in range(30)], []
    abandoned = jobs.Worker(cluster, "mail", "dead").take()

    def work(number):
        worker = jobs.Worker(cluster, "mail", f"worker-{number}", claim_after_ms=HOUR_MS)
        while len(done) < 29:
            worker.work(done.append)

    at_once(3, work)
    check_equal(sorted(job.data for job in done), list(range(1, 30)), "the jobs of three workers")
    heir = jobs.Worker(Twice(), "mail", "heir", claim_after_ms=0)
    drain(heir, done.append)
    check_equal(done[29:], [abandoned], "the claimed jobs")
    check_equal(sorted(job.id for job in done), sorted(ids), "the ids of the jobs")

    poison, runs = jobs.add(cluster, "mail", "poison"), []
    drain(heir, lambda job: fail(runs.append(job.id)))
    check_equal(runs, [poison] * 3, "the runs of a job that fails")
    check_equal([fields["id"] for _, fields in cluster.xrange(f"{heir.key}:dead")], [poison], "the dead letters")
    check_equal(cluster.xpending(heir.key, jobs.GROUP)["pending"], 0, "pending jobs at the end")


def check_chat():
    room, count = Room(Twice(), "lobby"), HISTORY_LENGTH + 5
    members = [Member(room) for _ in range(4)]
    Room(cluster, "other").say("cy", "elsewhere")
    # The members must miss nothing when the client fetches the map of slots.
    cluster.nodes_manager.initialize()
    at_once(5, lambda user: [room.say(str(user), str(number)) for number in range(count // 5)])
    first, *others = [[member.receive() for _ in range(count)] for member in members]
    check_equal(others, [first] * 3, "the messages of the other members")
    for user in "01234":
        check_equal([int(m.text) for m in first if m.user == user], list(range(count // 5)), "the messages of a user")
    check_equal(room.history(), first[-HISTORY_LENGTH:], "the history")
    check(cluster.ttl(room.key) > 0, "the history expires")


def check_failover():
    """Kills the primary of a chat room and of a queue. A third of the sessions are there, too."""
    room = Room(cluster, "failover")
    node = cluster.get_node_from_key(room.key)
    primary = Redis(node.host, node.port, decode_responses=True)
    sessions = Sessions(cluster)

    def is_there(key):
        return cluster.get_node_from_key(key).name == node.name

    def login_there(user):
        while not is_there(key_of(token := sessions.login(user))):
            pass
        return token

    queue = next(name for name in map(str, range(1000)) if is_there(jobs.key_of(name)))
    # A member subscribes on a random node, so this tries until it is the primary.
    member = Member(room)
    while primary.pubsub_numsub(room.key)[0][1] == 0:
        member.leave()
        member = Member(room)

    tokens, ended = [login_there(f"user-{number}") for number in range(10)], login_there("gone")
    job_id = jobs.add(cluster, queue, "before")
    jobs.Worker(cluster, queue, "dead").take()
    # On one machine replication is so fast that a missing WAIT would rarely lose a write. The slow log shows it.
    primary.config_set("slowlog-log-slower-than", 0)
    sessions.logout(ended)
    tokens.append(login_there("user-10"))
    log = [(entry["client_address"], entry["command"].split()) for entry in reversed(primary.slowlog_get(100))]
    for token in (ended, tokens[-1]):
        at = next(at for at, (_, words) in enumerate(log) if words[:2] == [b"SET", key_of(token).encode()])
        following = next((words[:2] for client, words in log[at + 1 :] if client == log[at][0]), None)
        check_equal(following, [b"WAIT", b"1"], "the command after a write, on its connection")
    os.kill(primary.info("server")["process_id"], signal.SIGKILL)

    # These calls begin while the slots have no primary.
    with ThreadPoolExecutor() as pool:
        added = pool.submit(jobs.add, cluster, queue, "during")
        users = [sessions.user_of(token) for token in tokens]
    check_equal(users, [f"user-{number}" for number in range(11)], "the users after the failover")
    check(not is_there(room.key), "another node has the slots")
    check_equal(sessions.user_of(ended), None, "the user of an ended session after the failover")
    sessions.logout(tokens[0])
    check_equal(sessions.user_of(tokens[0]), None, "the user after a logout on the new primary")

    done = []
    drain(jobs.Worker(cluster, queue, "heir", claim_after_ms=0), done.append)
    check_equal({job.id for job in done}, {job_id, added.result()}, "the jobs after the failover")

    with ThreadPoolExecutor() as pool:
        received = pool.submit(member.receive)
        until(lambda: room.say("ada", "again") or received.done())
    check_equal(received.result().text, "again", "the message for a member whose node has died")


for name in os.environ["CHECKS"].split():
    globals()[f"check_{name}"]()
finish()
