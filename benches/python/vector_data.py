"""Makes the vectors of `benches/run vectors`. Each has 384 floats and the length 1."""

import hashlib
import re
import sys
import sysconfig
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

DIMENSIONS = 384
LATENT_DIMENSIONS = 24
# The length of the noise in a synthetic vector, over that of the rest.
NOISE = 0.3
# sentence-transformers/all-MiniLM-L6-v2 (Apache 2.0) in the ONNX format, 90 MB.
MODEL = "Xenova/all-MiniLM-L6-v2"
SENTENCES_AT_ONCE = 32
# The text depends on the installed packages, so the cache is in their environment and ends with it.
CACHE = Path(sys.prefix) / "cache"


def normalized(vectors: np.ndarray) -> np.ndarray:
    return (vectors / np.linalg.norm(vectors, axis=1, keepdims=True)).astype("<f4")


def synthetic(count: int) -> np.ndarray:
    """Returns random points of a space with few dimensions, with noise in all of them."""
    random = np.random.default_rng(1)
    basis = random.standard_normal((LATENT_DIMENSIONS, DIMENSIONS))
    points = normalized(random.standard_normal((count, LATENT_DIMENSIONS)) @ basis)
    return normalized(points + NOISE * normalized(random.standard_normal((count, DIMENSIONS), dtype=np.float32)))


def text(count: int) -> np.ndarray:
    """Returns the embeddings of different sentences. Only those that the cache lacks are computed."""
    file = CACHE / "embeddings.npy"
    known = np.load(file) if file.exists() else np.empty((0, DIMENSIONS), "<f4")
    if len(known) < count:
        found = sentences()
        if len(found) < count:
            raise SystemExit(f"The vectors and the queries need {count:,} sentences, but there are {len(found):,}.")
        print(f"==> embedding {count - len(known):,} sentences with {MODEL}", file=sys.stderr)
        known = np.concatenate([known, embed(found[len(known) : count])])
        np.save(CACHE / "new.npy", known)
        (CACHE / "new.npy").replace(file)
    return known[:count]


def sentences() -> list[str]:
    """Returns the sentences of the standard library and of the installed packages, in a fixed, mixed order."""
    library, packages = Path(sysconfig.get_path("stdlib")), Path(sysconfig.get_path("purelib"))
    files = [file for file in library.rglob("*.py") if "site-packages" not in file.parts] + [*packages.rglob("*.py")]
    found = {sentence for file in files for sentence in sentences_of(file.read_text("utf-8", "ignore"))}
    return sorted(found, key=lambda sentence: hashlib.sha256(sentence.encode()).digest())


def sentences_of(source: str) -> Iterator[str]:
    """Yields the prose in docstrings and comments. It is in lower case, because the model ignores case."""
    docstrings = re.findall(r'"""(.*?)"""', source, re.DOTALL)
    comments = re.findall(r"(?m)(?:^[ \t]*#.*\n)+", source)
    for passage in docstrings + comments:
        for sentence in re.split(r"(?<=[.?!])\s+|\n\s*\n", re.sub(r"(?m)^[ \t]*#+", "", passage)):
            words = sentence.lower().split()
            if 4 <= len(words) <= 40 and sum(map(str.isalpha, words)) >= 0.6 * len(words):
                yield " ".join(words)


def embed(texts: list[str]) -> np.ndarray:
    """Returns the mean of the model's vectors for the tokens of each text."""
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json", cache_dir=CACHE)).compile()
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx", cache_dir=CACHE))
    tokens = [tokenizer.encode(one, padding=None).ids for one in texts]
    # Texts of the same length need no padding.
    by_length = defaultdict(list)
    for at, ids in enumerate(tokens):
        by_length[len(ids)].append(at)
    vectors = np.empty((len(texts), DIMENSIONS), "<f4")
    for alike in by_length.values():
        for start in range(0, len(alike), SENTENCES_AT_ONCE):
            rows = alike[start : start + SENTENCES_AT_ONCE]
            batch = np.array([tokens[at] for at in rows], np.int64)
            inputs = {"input_ids": batch, "attention_mask": np.ones_like(batch), "token_type_ids": np.zeros_like(batch)}
            vectors[rows] = model.run(["last_hidden_state"], inputs)[0].mean(axis=1)
    return normalized(vectors)
