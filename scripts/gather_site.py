"""Gathers the source of the manual's site in a folder, where mdBook builds it.

    python3 scripts/gather_site.py FOLDER

The pages keep their places, so the links between them stay as they are. Another file that a page links to is copied as text, and a
link to a folder loses its target. The table of contents has the sections and the order of docs/README.md.
"""

import os
import re
import shutil
import sys
from pathlib import Path

FRONT = Path("README.md")
LIST = Path("docs/README.md")
LINK = re.compile(r"\[([^\[\]]*)\]\(([^)#\s]+)(#[^)\s]*)?\)")
IMAGES = {".png", ".svg"}


def target_of(page: Path, link: re.Match[str]) -> Path | None:
    """Returns what a link leads to, if that is in the repository."""
    path = Path(os.path.normpath(page.parent / link[2]))
    return path if "://" not in link[2] and path.exists() else None


def pages_at(path: Path) -> list[Path]:
    """Returns a page, or the pages of a folder and then those of the folders in it."""
    pages = sorted(path.rglob("*.md"), key=lambda page: (len(page.parts), page)) if path.is_dir() else [path]
    return [page for page in pages if page.suffix == ".md"]


def pages_in(text: str) -> list[Path]:
    """Returns the pages that a part of the list names, by themselves or by their folder."""
    targets = [target for link in LINK.finditer(text) if (target := target_of(LIST, link))]
    return [page for target in targets for page in pages_at(target)]


def entry(page: Path, bullet: str) -> str:
    title = page.read_text().splitlines()[0].removeprefix("# ")
    return f"{bullet}[{title}]({page})"


def contents() -> tuple[str, list[Path]]:
    """Returns the table of contents, and its pages."""
    pages = [FRONT, LIST]
    lines = [entry(page, "") for page in pages]
    for section in LIST.read_text().split("\n## ")[1:]:
        heading, _, text = section.partition("\n")
        lines += ["", f"# {heading}", ""]
        for page in pages_in(text):
            if page not in pages:
                pages.append(page)
                lines.append(entry(page, "- "))
    return "\n".join(lines) + "\n", pages


def copy(file: Path, to: Path) -> None:
    to.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(file, to)


def gather(page: Path, source: Path) -> None:
    """Copies a page, and the other files that it links to."""

    def follow(link: re.Match[str]) -> str:
        target = target_of(page, link)
        if target is None or target.suffix == ".md":
            return link[0]
        if target.is_dir():
            return link[1]
        suffix = "" if target.suffix in IMAGES else ".txt"
        copy(target, source / f"{target}{suffix}")
        return f"[{link[1]}]({link[2]}{suffix})"

    (source / page).parent.mkdir(parents=True, exist_ok=True)
    (source / page).write_text(LINK.sub(follow, page.read_text()))


def main(folder: Path) -> None:
    source = folder / "src"
    shutil.rmtree(source, ignore_errors=True)
    summary, pages = contents()
    for page in pages:
        gather(page, source)
    (source / "SUMMARY.md").write_text(summary)
    for file in ("book.toml", "docs/site.css"):
        copy(Path(file), folder / file)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
