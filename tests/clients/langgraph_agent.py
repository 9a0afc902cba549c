"""Runs a graph with LangGraph's RedisSaver, and keeps memories in its RedisStore: langgraph_agent.py node|cluster PORT.

Both see by the class of the client whether they have a cluster.
"""

import operator
from typing import Annotated, TypedDict

from checks import check, check_equal, connect, finish
from langgraph.checkpoint.redis import RedisSaver
from langgraph.graph import START, StateGraph
from langgraph.graph.state import CompiledStateGraph
from langgraph.store.redis import RedisStore
from langgraph.types import Command, interrupt
from words import DIMENSIONS, embed

THREADS = 8
NOTES = 20
# By default LangGraph stores a checkpoint and its writes in two threads. If the checkpoint comes second, RedisSaver
# resets its flag `has_writes`, and then overlooks the interrupt.
DURABILITY = "sync"


class State(TypedDict):
    log: Annotated[list[str], operator.add]


def start_agent() -> CompiledStateGraph:
    """Returns a graph on a new client. It writes a draft, and then waits for the verdict of a person."""
    saver = RedisSaver(redis_client=connect(protocol_of_cluster=2))
    saver.setup()
    graph = StateGraph(State)
    graph.add_node("draft", lambda state: {"log": [f"draft of {state['log'][-1]}"]})
    graph.add_node("review", lambda state: {"log": [interrupt("Send it?")]})
    return graph.add_edge(START, "draft").add_edge("draft", "review").compile(checkpointer=saver)


def thread(number: int) -> dict:
    return {"configurable": {"thread_id": f"thread-{number}"}}


def checkpoints() -> None:
    first, second = start_agent(), start_agent()
    for number in range(THREADS):
        first.invoke({"log": [f"mail {number}"]}, thread(number), durability=DURABILITY)
    for number in range(THREADS):
        waiting = second.get_state(thread(number))
        check_equal([pause.value for pause in waiting.interrupts], ["Send it?"], f"thread {number} waits")
        log = second.invoke(Command(resume="yes"), thread(number), durability=DURABILITY)["log"]
        check_equal(log, [f"mail {number}", f"draft of mail {number}", "yes"], f"another client resumes {number}")

    history = list(first.get_state_history(thread(0)))
    check_equal([state.metadata["step"] for state in history], [2, 1, 0, -1], "the history, newest first")
    check_equal(len(first.get_state(history[1].config).values["log"]), 2, "an earlier checkpoint")
    saver = first.checkpointer
    check_equal([found.metadata["step"] for found in saver.list(thread(0), limit=2)], [2, 1], "a page of the history")
    check_equal(len(list(saver.list(None, filter={"source": "input"}))), THREADS, "the inputs of all threads")
    saver.delete_thread("thread-0")
    check_equal(list(saver.list(thread(0))), [], "a deleted thread")
    check_equal(len(list(saver.list(None))), 4 * (THREADS - 1), "the checkpoints of the other threads")


def memories() -> None:
    index = {"dims": DIMENSIONS, "embed": lambda texts: [embed(text) for text in texts], "fields": ["text"]}
    store = RedisStore(connect(protocol_of_cluster=2), index=index)
    store.setup()
    ada, bob = ("users", "ada"), ("users", "bob")
    store.put(ada, "drink", {"text": "likes green tea", "kind": "taste"})
    store.put(ada, "morning", {"text": "black tea or coffee", "kind": "taste"})
    store.put(ada, "home", {"text": "lives in France", "kind": "fact"})
    store.put(bob, "drink", {"text": "green tea", "kind": "taste"})
    check_equal(store.get(ada, "home").value["text"], "lives in France", "an item")
    check_equal(store.get(bob, "home"), None, "an item of another namespace")
    check_equal([item.key for item in store.search(ada, filter={"kind": "fact"})], ["home"], "a filter")
    check_equal(sorted(store.list_namespaces(prefix=("users",))), [ada, bob], "the namespaces")

    nearest = store.search(ada, query="green tea", limit=2)
    check_equal([(item.namespace, item.key) for item in nearest], [(ada, "drink"), (ada, "morning")], "the nearest")
    check_equal([round(item.score, 3) for item in nearest], [1, 0.408], "their scores")

    # The store finds the old version of an item by a search. An index that lags would leave several.
    for number in range(NOTES):
        store.put(("notes",), "to-do", {"text": "weather", "version": number})
        check_equal([item.value["version"] for item in store.search(("notes",))], [number], "the only version")
    store.delete(ada, "drink")
    check(store.get(ada, "drink") is None, "an item is deleted")
    check_equal([item.key for item in store.search(ada, query="green tea", limit=1)], ["morning"], "and its vector")


if __name__ == "__main__":
    checkpoints()
    memories()
    finish()
