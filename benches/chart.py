#!/usr/bin/env python3
"""Draws the ratios of `benches/run --compare` as a bar chart.

    benches/chart.py docs/manual/performance.md >docs/images/cpu-time.svg

The file is the output of that command, or a page that has its table. The picture has its own background, light or dark as the
reader's system is, so it can be read on any page.
"""

import argparse
import itertools
import math
import statistics
import sys
from html import escape
from pathlib import Path

WIDTH, MARGIN = 760, 20
# Where the bars begin and may end, where the first one lies, and the distance from one to the next.
LEFT, RIGHT, TOP, STEP = 270, 700, 92, 17
STYLE = """
text { font: 12px Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 16px; font-weight: bold }
.note { fill: #59636e }
.ground { fill: #ffffff }
.grid { stroke: #d1d9e0 }
.even { stroke: #1f2328 }
.less { fill: #0969da }
.more { fill: #bc4c00 }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .note { fill: #9198a1 }
  .ground { fill: #0d1117 }
  .grid { stroke: #3d444d }
  .even { stroke: #f0f6fc }
  .less { fill: #4493f8 }
  .more { fill: #f0883e }
}
"""


def read_table(page: str) -> list[dict[str, str]]:
    """Returns the rows of the first table that `--compare` has printed, each as its cells by the names of the columns."""
    lines = itertools.dropwhile(lambda line: not line.startswith("| load | operation | pipeline |"), page.splitlines())
    table = itertools.takewhile(lambda line: line.startswith("|"), lines)
    rows = [[cell.strip(" *") for cell in line.strip("|").split("|")] for line in table]
    return [dict(zip(rows[0], row)) for row in rows[2:]]


def text(x: float, y: float, words: str, anchor: str = "start", kind: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" class="{kind}">{escape(words)}</text>'


def draw(rows: list[dict[str, str]]) -> str:
    peers = [column.removesuffix(" µs") for column in rows[0] if column.endswith(" µs")][1:]
    peer = f"the cheapest of {', '.join(peers[:-1])} and {peers[-1]}" if peers[1:] else peers[0]
    peer = peer.replace("cheapest", "cheaper") if len(peers) == 2 else peer
    bars = sorted(
        (
            float(row["ratio"]),
            row["operation"] + ("" if row["pipeline"] == "1" else f", pipelines of {row['pipeline']}"),
        )
        for row in rows
    )
    mean = statistics.geometric_mean(max(ratio, 0.005) for ratio, _ in bars)
    tick = 0.25 * math.ceil(bars[-1][0] / 2)
    ticks = math.ceil(max(bars[-1][0], 1) / tick)
    unit, bottom = (RIGHT - LEFT) / (ticks * tick), TOP + STEP * len(bars)
    title = f"CPU time per operation: Ringslot over {peer}"

    def line(ratio: float, kind: str) -> str:
        return f'<path d="M{LEFT + ratio * unit:.0f} {TOP - 4}V{bottom}" class="{kind}"/>'

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 32}" viewBox="0 0 {WIDTH} {bottom + 32}" role="img">',
        f"<title>{escape(title)}</title>",
        f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{bottom + 32}" rx="6" class="ground"/>',
        text(MARGIN, 30, title, kind="title"),
        text(MARGIN, 52, f"One core. Shorter is better. Geometric mean of {len(bars)} loads: {mean:.2f}", kind="note"),
        text(LEFT + unit, TOP - 11, "the same CPU time", "middle"),
    ]
    for ratio in (number * tick for number in range(ticks + 1)):
        parts += [line(ratio, "grid"), text(LEFT + ratio * unit, bottom + 16, f"{ratio:g}", "middle", "note")]
    parts.append(line(1, "even"))
    for number, (ratio, label) in enumerate(bars):
        y, kind = TOP + STEP * number, "more" if ratio > 1 else "less"
        parts += [
            text(LEFT - 8, y + 10, label, "end"),
            f'<rect x="{LEFT}" y="{y}" width="{ratio * unit:.1f}" height="{STEP - 5}" class="{kind}"/>',
            text(WIDTH - MARGIN, y + 10, f"{ratio:.2f}", "end"),
        ]
    return "\n".join([*parts, "</svg>"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path)
    path = parser.parse_args().file
    rows = read_table(path.read_text()) if path.is_file() else []
    if not rows:
        sys.exit(f"{path} is no file with a table of `benches/run --compare`")
    print(draw(rows))


if __name__ == "__main__":
    main()
