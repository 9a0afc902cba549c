"""Measures one kind of document on an empty server, for `benches/run search`.

    search.py PORT PID tags|text plain|indexed DOCUMENTS QUERIES

The first line has the CPU µs, the used bytes and the resident bytes of a write. With an index, each further line has
the mean number of matches of a query, and its CPU µs.
"""

import itertools
import random
import statistics
import sys
from collections.abc import Callable
from typing import NamedTuple

from meter import Command, Meter, report

WRITE_PIPELINE = 160
PAGE = 10
# The words have two or three syllables. The first ones are the most frequent, by Zipf's law.
SYLLABLES = [consonant + vowel for consonant in "bdfgklmnprtvz" for vowel in "aiou"]
WORDS = ["".join(parts) for count in (2, 3) for parts in itertools.product(SYLLABLES, repeat=count)][:50_000]
WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, len(WORDS) + 1)))

draw = random.Random(1)


def tagged() -> Command:
    tags = ["state", f"s{draw.randrange(4)}", "shop", f"s{draw.randrange(100)}", "user", f"u{draw.randrange(10_000)}"]
    return [*tags, "price", draw.randrange(10_000), "time", 1_700_000_000 + draw.randrange(30_000_000)]


def prose() -> Command:
    return ["body", " ".join(draw.choices(WORDS, cum_weights=WEIGHTS, k=30))]


def common() -> str:
    return draw.choice(WORDS[10:100])


def rare() -> str:
    return draw.choice(WORDS[5_000:])


class Kind(NamedTuple):
    schema: str
    fields: Callable[[], Command]
    queries: dict[str, Callable[[], Command]]


KINDS = {
    "tags": Kind(
        "state TAG shop TAG user TAG price NUMERIC time NUMERIC",
        tagged,
        {
            "a rare tag": lambda: [f"@user:{{u{draw.randrange(10_000)}}}"],
            "a common tag": lambda: [f"@state:{{s{draw.randrange(4)}}}"],
            "two tags": lambda: [f"@state:{{s{draw.randrange(4)}}} @shop:{{s{draw.randrange(100)}}}"],
            "a tag and a range": lambda: [f"@shop:{{s{draw.randrange(100)}}} @price:[1000 2000]"],
            "a tag, sorted by a number": lambda: [f"@shop:{{s{draw.randrange(100)}}}", "SORTBY", "time", "DESC"],
        },
    ),
    "text": Kind(
        "body TEXT",
        prose,
        {
            "a rare word": lambda: [rare()],
            "a common word": lambda: [common()],
            "two common words": lambda: [f"{common()} {common()}"],
            "a phrase of two common words": lambda: [f'"{common()} {common()}"'],
            "a prefix": lambda: [f"{rare()[:5]}*"],
        },
    ),
}


def main(port: str, pid: str, name: str, mode: str, documents: str, queries: str) -> None:
    meter, kind, count, repeats = Meter(int(port), int(pid)), KINDS[name], int(documents), int(queries)
    if mode == "indexed":
        meter.call(*f"FT.CREATE docs PREFIX 1 doc: SCHEMA {kind.schema}".split())
    writes = (["HSET", f"doc:{number}", *kind.fields()] for number in range(count))
    report("write", meter.cost_of_writes(meter.pack(writes, WRITE_PIPELINE)))
    if mode != "indexed":
        return
    if (found := meter.call("FT.SEARCH", "docs", "*", "LIMIT", 0, 0)[0]) != count:
        raise SystemExit(f"The index has {found:,} of {count:,} documents.")

    pages = meter.pack((["HGETALL", f"doc:{draw.randrange(count)}"] for _ in range(PAGE * repeats)), PAGE)
    report("ten HGETALLs in a pipeline", [PAGE, meter.cost_of_reads(pages) / repeats])
    for label, query in kind.queries.items():
        searches = meter.pack((["FT.SEARCH", "docs", *query(), "DIALECT", 2] for _ in range(repeats)), 1)
        matches = statistics.fmean(reply[0] for reply in meter.send(searches))
        report(label, [matches, meter.cost_of_reads(searches) / repeats])


if __name__ == "__main__":
    main(*sys.argv[1:])
