"""Embeddings without a model: a text is the counts of its known words, so the distances can be worked out by hand."""

import re

WORDS = ["capital", "france", "spain", "weather", "tea", "green", "black", "coffee"]
DIMENSIONS = len(WORDS) + 1


def embed(text: str) -> list[float]:
    """Returns the vector of a text. Its last number is 1 if no word is known, since zeros have no direction."""
    words = re.findall(r"\w+", text.lower())
    counts = [float(words.count(word)) for word in WORDS]
    return [*counts, float(not any(counts))]
