"""A cache in front of a language model, which also answers questions that are only similar to an earlier one.

An entry is a hash with the vector of its question. One query finds the nearest entry of a tenant.

- `embed` only counts words. Put your embedding model there, and choose MAX_DISTANCE with your own questions: if
  it is too large, a user gets the answer to another question.
- No text of a user becomes a part of a query: the tenant and the vector are parameters.
- The key follows from the tenant and the question, so a write can run twice with the same result.
- A failover can lose the last entries, which are then misses. An entry expires after an hour, and leaves the index.
"""

import hashlib
import itertools
import re
import struct
from collections.abc import Callable

from connection import Cluster, connect
from redis import ResponseError

INDEX = "answers"
PREFIX = "answer:"
DIMENSIONS = 256
# The cosine distance is 0 for the same direction, and 1 for vectors that have nothing in common.
MAX_DISTANCE = 0.15
ENTRY_TTL_S = 3600

# FLAT compares all entries of the tenant. From some thousand of them on, HNSW is faster.
SCHEMA = f"tenant TAG vector VECTOR FLAT 6 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC COSINE"
NEAREST = "(@tenant:{$tenant})=>[KNN 1 @vector $vector AS distance]"

# The script sets the entry and its expiry together.
STORE = """
redis.call('HSET', KEYS[1], 'tenant', ARGV[1], 'vector', ARGV[2], 'answer', ARGV[3])
redis.call('EXPIRE', KEYS[1], ARGV[4])
"""


def embed(text: str) -> bytes:
    """Returns the vector of a text as little-endian floats."""
    counts = [0] * DIMENSIONS
    for word in re.findall(r"\w+", text.lower()):
        counts[int(digest(word)[:8], 16) % DIMENSIONS] += 1
    return struct.pack(f"<{DIMENSIONS}f", *counts)


class SemanticCache:
    def __init__(self, cluster: Cluster, ask_model: Callable[[str], str]) -> None:
        self.cluster = cluster
        self.ask_model = ask_model
        try:
            cluster.execute_command("FT.CREATE", INDEX, "ON", "HASH", "PREFIX", 1, PREFIX, "SCHEMA", *SCHEMA.split())
        except ResponseError as error:
            if "already exists" not in str(error):
                raise

    def ask(self, tenant: str, question: str) -> str:
        """Returns the answer to a similar question of this tenant, or asks the model and keeps its answer."""
        # A comma would separate two tags, and a digest has none.
        tag = digest(tenant)
        vector = embed(question)
        answer = self._find(tag, vector)
        if answer is None:
            answer = self.ask_model(question)
            key = f"{PREFIX}{tag}:{digest(question)}"
            self.cluster.execute_command("EVAL", STORE, 1, key, tag, vector, answer, ENTRY_TTL_S)
        return answer

    def _find(self, tag: str, vector: bytes) -> str | None:
        options = ["PARAMS", 4, "tenant", tag, "vector", vector, "RETURN", 2, "distance", "answer", "DIALECT", 2]
        # The reply is the number of hits, and then the key and the fields of each.
        _, *hit = self.cluster.execute_command("FT.SEARCH", INDEX, NEAREST, *options)
        if not hit:
            return None
        fields = dict(zip(hit[1][::2], hit[1][1::2]))
        return fields["answer"] if float(fields["distance"]) <= MAX_DISTANCE else None


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def main() -> None:
    calls = itertools.count(1)
    cache = SemanticCache(connect(), lambda question: f"Answer {next(calls)}")
    for question in ["What is the capital of France?", "The capital of France is what city?", "How do I brew tea?"]:
        print(question, cache.ask("ada", question))
    print("Another tenant asks the first question:", cache.ask("bob", "What is the capital of France?"))


if __name__ == "__main__":
    main()
