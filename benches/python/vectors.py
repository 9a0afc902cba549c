"""Measures one graph on an empty server, for `benches/run vectors`.

    vectors.py PORT PID synthetic|text NOQUANT|Q8|HNSW VECTORS QUERIES RECALL

The figures are EF, recall, the CPU µs of a query and of an insert, and the used and resident bytes of a vector.
"""

import bisect
import functools
import sys
from typing import Any

import numpy as np
import vector_data
from meter import Batch, Command, Meter, report

BEST = 10
M = 16
EF_CONSTRUCTION = 200
EF_MAX = 1280
PIPELINE = 16
# Similarities that differ by less are a tie, in which either vector is right.
TIE = 1e-6


class VectorSet:
    def __init__(self, quantization: str) -> None:
        self.quantization = quantization

    def insert(self, number: int, vector: bytes) -> Command:
        return ["VADD", "v", "FP32", vector, number, self.quantization, "M", M, "EF", EF_CONSTRUCTION]

    def query(self, vector: bytes, ef: int) -> Command:
        # Without NOTHREAD, Redis would also pay for handing each query to a thread.
        return ["VSIM", "v", "FP32", vector, "COUNT", BEST, "EF", ef, "NOTHREAD"]

    def hits(self, reply: Any) -> set[int]:
        return set(map(int, reply))


class Index:
    def __init__(self, meter: Meter) -> None:
        options = f"TYPE FLOAT32 DIM {vector_data.DIMENSIONS} DISTANCE_METRIC COSINE"
        meter.call(*f"FT.CREATE v SCHEMA v VECTOR HNSW 10 {options} M {M} EF_CONSTRUCTION {EF_CONSTRUCTION}".split())

    def insert(self, number: int, vector: bytes) -> Command:
        return ["HSET", number, "v", vector]

    def query(self, vector: bytes, ef: int) -> Command:
        nearest = f"*=>[KNN {BEST} @v $q EF_RUNTIME {ef}]"
        return ["FT.SEARCH", "v", nearest, "NOCONTENT", "PARAMS", 2, "q", vector, "DIALECT", 2]

    def hits(self, reply: Any) -> set[int]:
        return set(map(int, reply[1:]))


def exact(vectors: np.ndarray, query: np.ndarray) -> set[int]:
    """Returns the numbers of the best vectors by a scan, with all that tie with the last."""
    similarities = vectors @ query
    return set(np.flatnonzero(similarities >= np.partition(similarities, -BEST)[-BEST] - TIE).tolist())


def measure(meter: Meter, graph: VectorSet | Index, vectors: np.ndarray, queries: np.ndarray, aim: float) -> None:
    truths = [exact(vectors, query) for query in queries]
    inserts = (graph.insert(number, vector.tobytes()) for number, vector in enumerate(vectors))
    writes = meter.cost_of_writes(meter.pack(inserts, PIPELINE))

    def searches(ef: int) -> list[Batch]:
        return meter.pack((graph.query(query.tobytes(), ef) for query in queries), PIPELINE)

    @functools.cache
    def recall(ef: int) -> float:
        right = sum(len(graph.hits(reply) & truth) for reply, truth in zip(meter.send(searches(ef)), truths))
        return right / (BEST * len(queries))

    # Recall grows with EF. If even EF_MAX misses the aim, the figures are those of EF_MAX.
    enough = BEST
    while enough < EF_MAX and recall(enough) < aim:
        enough *= 2
    ef = bisect.bisect_left(range(enough), aim, lo=max(BEST, enough // 2), key=recall)
    report("graph", [ef, recall(ef), meter.cost_of_reads(searches(ef)) / len(queries), *writes])


def main(port: str, pid: str, data: str, kind: str, count: str, queries: str, aim: str) -> None:
    if int(count) < BEST:
        raise SystemExit(f"There have to be at least {BEST} vectors.")
    held_out = int(queries)
    vectors = {"synthetic": vector_data.synthetic, "text": vector_data.text}[data](held_out + int(count))
    meter = Meter(int(port), int(pid))
    graph = Index(meter) if kind == "HNSW" else VectorSet(kind)
    measure(meter, graph, vectors[held_out:], vectors[:held_out], float(aim))


if __name__ == "__main__":
    main(*sys.argv[1:])
