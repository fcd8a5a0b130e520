"""The steps of a procedure in the manual, and the output that it shows for them.

A step is a block of `sh`. A block of `text` directly after it shows some lines of
its output, in order. In those lines "..." stands for any text, and a number for
any number.
"""

import re

import manual
from marmot import DEADLINE, eventually

# The manual tells the reader to repeat these commands until they show the output.
REPEATED = re.compile(r"marmot (status|list)$|^curl ")


def pattern_of(line):
    if line.startswith(("nodes: ", "health: ", "missing: ")):
        number = r"(?!)"  # These numbers are the point of the line.
    else:
        number = r"(?<![a-z\d])\d+"
    tokens = re.split(rf"(\.\.\.|\s+|{number})", line.strip())
    parts = []
    for i, token in enumerate(tokens):
        if i % 2 == 0:
            parts.append(re.escape(token))
        else:
            parts.append(
                ".*" if token == "..." else r"\s+" if token.isspace() else r"\d+"
            )
    return re.compile("".join(parts))


def shows(shown, printed):
    lines = iter(printed.splitlines())
    return all(
        any(pattern_of(wanted).fullmatch(line.strip()) for line in lines)
        for wanted in shown.splitlines()
        if wanted != "..."
    )


class Step:
    def __init__(self, block):
        self.commands, self.shown = list(manual.split(block)), ""

    def run_with(self, execute):
        """`execute` runs one command, and returns what it printed."""
        printed = [execute(command) for command in self.commands]

        def matches():
            return shows(self.shown, "".join(printed))

        def repeat():
            printed[-1] = execute(self.commands[-1])
            return matches()

        if not matches() and not (
            REPEATED.search(self.commands[-1]) and eventually(repeat, 3 * DEADLINE, 1)
        ):
            raise AssertionError(
                f"{self.commands} printed:\n{''.join(printed)}\n"
                f"The manual shows:\n{self.shown}"
            )
        return "".join(printed)

    def on(self, *hosts):
        """Runs the step on each host in turn, and returns the last output."""
        return [self.run_with(host.type) for host in hosts][-1]


def commands(place):
    """The steps of a section such as "OPERATING.md#backups"."""
    name, wanted = place.split("#")
    page = next(page for page in manual.PAGES if page.name == name)
    found, anchor = [], None
    for kind, block, heading in manual.PARTS.findall(page.read_text("utf-8")):
        if heading:
            anchor = manual.anchor_of(heading)
        elif anchor == wanted and kind == "sh":
            found.append(Step(block))
        elif anchor == wanted and kind == "text":
            found[-1].shown = block
    return found
