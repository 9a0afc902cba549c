"""What the measurements have in common: the order of their rounds, their numeric options, and their Markdown tables."""

import argparse
import math
from collections.abc import Callable, Iterable
from typing import TypeVar

import machine
import servers

Side = TypeVar("Side")
Result = TypeVar("Result")


def in_turns(sides: Iterable[Side], rounds: int, measure: Callable[[Side], Result]) -> dict[Side, list[Result]]:
    """Measures each side in each round. Every other round goes backwards, so that a drift of the machine favours no side."""
    results: dict[Side, list[Result]] = {side: [] for side in sides}
    for number in range(rounds):
        for side in reversed(results) if number % 2 else results:
            results[side].append(measure(side))
    return results


def positive(text: str) -> float:
    """Parses an option that is a number above 0."""
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"{text} is no number above 0")
    return float(text)


def count(text: str) -> int:
    """Parses an option that is a whole number above 0."""
    positive(text)
    return int(text)


def counts(text: str) -> list[int]:
    """Parses an option that has whole numbers above 0, with commas between them. They are returned in rising order."""
    return sorted({count(word) for word in text.split(",")})


def setting(programs: dict[str, str]) -> str:
    """Returns the lines that tell the machine and the servers."""
    versions = (f"- {name}: {servers.version_of(program)}" for name, program in programs.items())
    return "\n".join([f"- machine: {machine.description()}", *versions])


def figure(value: float) -> str:
    """Returns a number with three digits that matter, or with all before the point."""
    return f"{value:,.{2 if value < 10 else 1 if value < 100 else 0}f}"


def head(texts: list[str], numbers: list[str]) -> None:
    """Prints the head of a table that has columns of text, and then columns of numbers."""
    print()
    row(*texts, *numbers)
    print("|" + "---|" * len(texts) + "---:|" * len(numbers))


def row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)
