"""Lists the code of some crates that has not run. The input is the JSON of `llvm-cov export`.

    python3 scripts/unreached.py CRATE ...

Each line has the place, one of these kinds, and the source:

    never run      code, up to the line that is named
    never true     a condition or a pattern, unless the code that it guards is listed
    never false    the same
    never fails    a `?` that has passed nothing on

A generic function counts as one function. Tests, assertions, and the ways into `unreachable!` and `panic!` are left out.
"""

import json
import re
import sys
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import accumulate
from pathlib import Path
from typing import Any, NamedTuple

KINDS = RUN, TRUE, FALSE, FAILS = "never run", "never true", "never false", "never fails"
# Comments, raw strings, strings and characters.
NO_CODE = re.compile(r"""//[^\n]*|\bb?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'""", re.DOTALL)
ASSERTION = re.compile(r"\b(?:debug_)?assert(?:_eq|_ne)?!")
# The pattern of an arm, or the head of a closure, belongs to a panic that is its whole body.
PANIC = re.compile(r"(?:^.*=>\s*\{?\s*|\|[\w ,]*\|\s*\{?\s*)?\b(?:unreachable|panic)!", re.MULTILINE)
FOR_TESTS = re.compile(r"#\[cfg\(test\)\]")
TEST_MODULE = re.compile(FOR_TESTS.pattern + r"\s*(?:pub\S* )?mod (\w+);")


class Span(NamedTuple):
    """The offsets of a first byte, and of the byte after the last."""

    start: int
    end: int


class Source:
    """A file of Rust, and how often its parts have run."""

    def __init__(self, path: Path) -> None:
        self.path = path
        # The columns of LLVM count bytes.
        self.text = path.read_text(encoding="latin-1")
        self.code = NO_CODE.sub(lambda found: re.sub(r"[^\n]", " ", found[0]), self.text)
        self.line_starts = [0, *accumulate(len(line) + 1 for line in self.text.split("\n"))]
        self.regions: Counter[Span] = Counter()
        self.branches: dict[Span, Counter[str]] = defaultdict(Counter)
        self.left_out = [Span(found.start(), self.end_of(found.end(), "{;")) for found in FOR_TESTS.finditer(self.code)]
        for macro in ASSERTION, PANIC:
            self.left_out += [Span(found.start(), self.end_of(found.end(), "(")) for found in macro.finditer(self.code)]

    def test_modules(self) -> Iterator[Path]:
        """Returns the files and folders that this file declares for tests alone."""
        folder = self.path.parent if self.path.stem in ("lib", "main", "mod") else self.path.with_suffix("")
        for name in TEST_MODULE.findall(self.code):
            yield from (folder / name, folder / f"{name}.rs")

    def span(self, region: list[int]) -> Span:
        line, column, last_line, last_column = region[:4]
        return Span(self.line_starts[line - 1] + column - 1, self.line_starts[last_line - 1] + last_column - 1)

    def line(self, offset: int) -> int:
        return bisect_left(self.line_starts, offset + 1)

    def find(self, start: int, marks: str) -> int:
        """Returns the offset of the next of these marks that is not in brackets which open after `start`."""
        depth = 0
        for offset in range(start, len(self.code)):
            if depth <= 0 and self.code[offset] in marks:
                return offset
            depth += (self.code[offset] in "([{") - (self.code[offset] in ")]}")
        return len(self.code) - 1

    def end_of(self, start: int, marks: str) -> int:
        """Returns the offset after the next of these marks or, if that is a bracket, after the one that closes it."""
        offset = self.find(start, marks)
        return 1 + (self.find(offset + 1, ")}") if self.code[offset] in "({" else offset)

    def counts(self, span: Span) -> bool:
        return not any(start <= span.start < end for start, end in self.left_out)

    def unreached_regions(self) -> Iterator[tuple[Span, str]]:
        """Returns the regions that have not run. Neighbours in one function are joined."""
        run = None
        for span, count in sorted(self.regions.items()):
            code = self.code[span.start : span.end]
            # A lone brace stands for the missing `else` of an `if`, which is listed as a branch.
            if not self.counts(span) or not code.strip("{} \n"):
                continue
            if run and (count or re.search(r"\bfn \w", code)):
                yield run, RUN
                run = None
            if not count and code == "?" and not run:
                yield span, FAILS
            elif not count:
                run = Span(run.start if run else span.start, span.end)
        if run:
            yield run, RUN

    def guarded_block(self, condition: Span, kind: str) -> int | None:
        """Returns where the block begins that runs if a condition is true, or false."""
        block = self.find(condition.end, "{;,")
        if self.code[block] != "{":
            return None
        if self.code[:block].endswith("else "):
            return block if kind == FALSE else None
        if kind == TRUE:
            return block
        end = self.end_of(block, "{")
        return end if self.code.startswith(" else", end) else None

    def unreached_branches(self) -> Iterator[tuple[Span, str]]:
        """Returns the conditions that have had only one result, unless the block for the other one has not run."""
        regions = sorted(self.regions)
        for span, sides in self.branches.items():
            missing = [kind for kind in (TRUE, FALSE) if not sides[kind]]
            if len(missing) != 1 or not self.counts(span):
                continue
            block = self.guarded_block(span, missing[0])
            first = len(regions) if block is None else bisect_left(regions, Span(block, 0))
            if first == len(regions) or self.regions[regions[first]]:
                yield span, missing[0]

    def describe(self, span: Span, kind: str) -> str:
        first, last = self.line(span.start), self.line(span.end - 1)
        line = self.text[self.line_starts[first - 1] : self.line_starts[first]].strip()
        if kind in (TRUE, FALSE):
            kind += f" `{' '.join(self.text[span.start : span.end].split())}`"
        elif last > first:
            kind += f" up to {last}"
        place = f"{self.path}:{first}:{span.start - self.line_starts[first - 1] + 1}"
        return f"{place}: {kind}:    {line}".encode("latin-1").decode(errors="replace")


def read_crate(crate: str) -> dict[Path, Source]:
    sources = [Source(path) for path in sorted(Path("crates").glob(f"*/{crate}/src/**/*.rs"))]
    tests = {path for source in sources for path in source.test_modules()}
    return {source.path.resolve(): source for source in sources if tests.isdisjoint([source.path, *source.path.parents])}


def add_counts(function: dict[str, Any], sources: dict[Path, Source]) -> None:
    # rustc gives each function one file.
    source = sources.get(Path(function["filenames"][0]).resolve())
    if source:
        for region in function["regions"]:
            source.regions[source.span(region)] += region[4]
        for branch in function["branches"]:
            source.branches[source.span(branch)].update({TRUE: branch[4], FALSE: branch[5]})


def main() -> None:
    crates = {crate: read_crate(crate) for crate in sys.argv[1:]}
    sources = {path: source for files in crates.values() for path, source in files.items()}
    for function in json.load(sys.stdin)["data"][0]["functions"]:
        add_counts(function, sources)
    table = [["crate", "regions", "branches", *KINDS]]
    for crate, files in crates.items():
        totals: Counter[str] = Counter()
        for source in files.values():
            totals["regions"] += sum(map(source.counts, source.regions))
            totals["branches"] += 2 * sum(map(source.counts, source.branches))
            for span, kind in sorted([*source.unreached_regions(), *source.unreached_branches()]):
                totals[kind] += 1
                print(source.describe(span, kind))
        if not totals["regions"]:
            print(f"None of these tests is linked with the crate {crate}, so nothing is known of it.")
            continue
        table.append([crate, *(str(totals[column]) for column in table[0][1:])])
    print()
    for name, *figures in table:
        print(name.ljust(16), *(figure.rjust(12) for figure in figures))


if __name__ == "__main__":
    main()
