"""Caches the answers of a language model in redisvl's SemanticCache: redisvl_cache.py node|cluster PORT."""

import math
import time

from checks import check, check_equal, connect, finish
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.index import SearchIndex
from redisvl.query.filter import Num, Tag
from redisvl.utils.vectorize import CustomVectorizer
from words import DIMENSIONS, embed

USERS = 40


def open_cache() -> SemanticCache:
    """Creates the index. If it is there, redisvl compares its schema with what FT.INFO tells."""
    return SemanticCache(
        name="answers",
        vectorizer=CustomVectorizer(embed),
        distance_threshold=0.1,
        filterable_fields=[{"name": "user", "type": "tag"}, {"name": "level", "type": "numeric"}],
        redis_client=connect(protocol_of_cluster=2),
    )


def answers(cache: SemanticCache, prompt: str, **options: object) -> list[str]:
    return [hit["response"] for hit in cache.check(prompt, **options)]


def similar_prompts(cache: SemanticCache) -> None:
    check_equal(answers(cache, "capital of France"), [], "an empty cache")
    key = cache.store("What is the capital of France?", "Paris", metadata={"model": "small"})
    cache.store("What is the capital of Spain?", "Madrid")
    check_equal(answers(cache, "France has which capital?"), ["Paris"], "a prompt in other words")
    check_equal(answers(cache, "The weather in France"), [], "a prompt beyond the threshold")

    hits = cache.check("The weather in the capital of France", num_results=5, distance_threshold=0.7)
    check_equal([hit["response"] for hit in hits], ["Paris", "Madrid"], "a wider threshold")
    for hit, shared_words in zip(hits, [2, 1]):
        distance = 1 - shared_words / math.sqrt(6)
        check(math.isclose(hit["vector_distance"], distance, abs_tol=1e-5), f"{hit} has the distance {distance}")

    cache.update(key, metadata={"model": "large"})
    check_equal(cache.check("capital of France")[0]["metadata"], {"model": "large"}, "an updated entry")
    cache.drop(keys=[key])
    check_equal(answers(cache, "capital of France"), [], "a dropped entry")


def filters(cache: SemanticCache) -> None:
    """The entries are on all cores and shards, and each is found as soon as it is stored."""
    for number in range(USERS):
        user = f"user-{number}@example.org"
        cache.store("green tea", f"tea {number}", filters={"user": user, "level": number})
        found = answers(cache, "tea, green", filter_expression=Tag("user") == user)
        check_equal(found, [f"tea {number}"], f"the entry of {user}")
    found = answers(cache, "green tea", num_results=2 * USERS)
    check_equal(sorted(found), sorted(f"tea {number}" for number in range(USERS)), "each entry once")
    found = answers(cache, "green tea", num_results=USERS, filter_expression=(Num("level") > 4) & (Num("level") <= 7))
    check_equal(sorted(found), ["tea 5", "tea 6", "tea 7"], "a range of levels")


def expiry(cache: SemanticCache) -> None:
    key = cache.store("black coffee", "hot", ttl=600)
    check_equal(answers(cache, "black coffee"), ["hot"], "an entry with an expiry")
    cache.expire(key, 1)
    client = connect(protocol_of_cluster=2)
    while client.pttl(key) > 0:
        time.sleep(0.05)
    time.sleep(0.01)
    check_equal(answers(cache, "black coffee"), [], "an expired entry")


def main() -> None:
    cache = open_cache()
    similar_prompts(cache)
    filters(cache)
    expiry(cache)

    check_equal(answers(open_cache(), "capital of Spain"), ["Madrid"], "a second client")
    schema = SearchIndex.from_existing("answers", redis_client=connect(protocol_of_cluster=2)).schema
    check_equal(schema.fields["prompt_vector"].attrs.dims, DIMENSIONS, "the schema from FT.INFO")
    cache.clear()
    check_equal(answers(cache, "green tea"), [], "a cleared cache")
    cache.delete()
    check(not cache.index.exists(), "the index is deleted")
    finish()


if __name__ == "__main__":
    main()
