"""Reads the examples in the pages of the manual. A page is named `start` in docs/manual, and `reference/by-hand` in docs/reference."""

import re
import textwrap
from dataclasses import dataclass
from functools import cache

from sandbox import SOURCE

DOCS = SOURCE / "docs"
NODE_COMMAND = r"(?:(?<![\w/-])|bin/|release/)ringslot(?: |\\\n)+(--(?!help|version)\w|\S+\.conf\b)"
EXAMPLE = re.compile(
    r"^ *```(?P<language>\w*)\n(?P<fenced>(?s:.*?))^ *```"
    r"|(?<=\n\n)(?P<indented>(?: {4,}[^ `\n].*\n)+)"
    r"|`(?P<inline>[^`\n]+)`",
    re.MULTILINE,
)


@dataclass(frozen=True)
class Example:
    """A block, or code within a sentence. `form` is the language of the fence, `indented` or `inline`."""

    page: str
    line: int
    form: str
    text: str
    # The line of the heading above it.
    heading: int

    def __str__(self) -> str:
        return f"{self.page}.md:{self.line}"


def parse(page: str, text: str) -> list[Example]:
    found = []
    for match in EXAMPLE.finditer(text):
        group = str(match.lastgroup)
        line = text.count("\n", 0, match.start()) + 1
        heading = text.count("\n", 0, text.rfind("\n##", 0, match.start()) + 1) + 1
        found.append(Example(page, line, match["language"] or group, textwrap.dedent(match[group]), heading))
    return found


def pages() -> list[str]:
    """Returns the names of all pages of the guide and the reference."""
    guide, reference = (sorted(DOCS.glob(f"{folder}/*.md")) for folder in ["manual", "reference"])
    return [page.stem for page in guide] + [f"reference/{page.stem}" for page in reference]


@cache
def examples(page: str) -> list[Example]:
    folder = DOCS if "/" in page else DOCS / "manual"
    return parse(page, (folder / f"{page}.md").read_text())


def example(page: str, form: str, text: str) -> Example:
    """Returns the one example of a page that has this form and contains a text."""
    found = [one for one in examples(page) if one.form == form and text in one.text]
    assert len(found) == 1, f"{page}.md has {len(found)} examples of the form {form} with: {text}"
    return found[0]


def block(page: str, text: str, **variables: str) -> str:
    """Returns the commands of the one block of a page that has a text, with other values for some of its variables."""
    commands = example(page, "sh", text).text
    for name, value in variables.items():
        commands, count = re.subn(f"(?m)^{name}=.*", f"{name}={value}", commands)
        assert count == 1, f"{name} in {commands}"
    return commands


@cache
def directives() -> set[str]:
    """Returns the words with which a line of a configuration file can begin."""
    table = (SOURCE / "crates/protocols/config/src/table.rs").read_text()
    return set(re.findall(r'=>[\s{]*\w+\(\s*"([\w.-]+)"', table)) | {"user", "include", "rename-command", "sentinel"}


def is_configuration(one: Example) -> bool:
    """Tells a configuration by its fence, by a line with a directive, or by a command that sets nodes up."""
    if one.form == "inline":
        return bool(re.search(rf"{NODE_COMMAND}|--set\S* \S+=", one.text))
    first_words = set(re.findall(r"(?m)^ *([\w.-]+) +[^ =]", one.text))
    sets_up = re.search(rf"{NODE_COMMAND}|ringslot init |helm (install|upgrade) |docker (run|compose.* up) ", one.text)
    return one.form in ["conf", "haproxy", "ini", "yaml"] or bool(first_words & directives() or sets_up)


def configurations(page: str) -> list[Example]:
    return [one for one in examples(page) if is_configuration(one)]
