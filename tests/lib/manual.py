"""Runs the commands of README.md and docs/, and compares their output.

A place is a page and the anchor of a section, as in a link: "PEERS.md#certificates".
A step is one of its `sh` blocks. A `text` block directly after a step shows all its
output. There, a line "..." stands for any lines, and "..." within a line for any
text. Ids, times and the widths of columns may differ. A command that keeps running
may print more lines afterwards.
"""

import os
import re
import select
import shlex
import signal
import subprocess
import tempfile

import marmot
from node_process import NodeProcess, problems, require_none

PAGES = [
    marmot.ROOT / "README.md",
    marmot.ROOT / "CHANGELOG.md",
    marmot.ROOT / "CONTRIBUTING.md",
    marmot.ROOT / "SECURITY.md",
    *sorted((marmot.ROOT / "docs").rglob("*.md")),
]
PARTS = re.compile(r"^```(\w*)\n(.*?)^```$|^#+ ([^\n]*)", re.DOTALL | re.MULTILINE)
NODE = re.compile(r"(^|/|-- )marmot -(?!cleanup|claim)")
STAYS = re.compile(rf"{NODE.pattern}| -follow| -singleton |marmot follow ")
# The manual tells the reader to repeat these commands until they show the output.
# A plain read is repeated too, because a node on a busy machine can be out of step.
REPEATED = re.compile(r'marmot (status|list|files list \S+)$|^curl |^sqlite3 \S+ "SELECT [^;]*$')
# Each pattern matches an id or a time, both in the manual and in the real output.
VARIABLE = [
    r"\d{4}-\d\d-\d\d(?: \d\d:\d\d:[\d.]+(?: [+-]\d\d:\d\d)?)?",
    r"\d{8}-\d{6}",
    r'(?<="ts_ms":)\d+',
    r"(?:\d+:)?\b[0-9a-f]{16}\b",
    r"(?:(?<=node )|(?<=txid ))\d+",
]
END = b"\0status "


def is_whole(text):
    if document := re.match(r".*<<(\w+)\n", text):
        return text.endswith(f"\n{document[1]}\n")
    try:
        shlex.split(text, comments=True)
    except ValueError:
        return False
    return not text.endswith("\\\n")


def split(block):
    command = ""
    for line in block.splitlines(keepends=True):
        command += line
        if is_whole(command):
            if command.strip():
                yield command.strip()
            command = ""


def anchor_of(heading):
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def blocks(language):
    """{place: [text]}"""
    found = {}
    for page in PAGES:
        for kind, block, heading in PARTS.findall(page.read_text("utf-8")):
            if heading:
                anchor = anchor_of(heading)
            elif kind == language:
                found.setdefault(f"{page.name}#{anchor}", []).append(block)
    return found


def commands(place):
    return [command for step in steps(place) for command in step.commands]


def steps(place):
    name, wanted = place.split("#")
    page = next(page for page in PAGES if page.name == name)
    found, anchor = [], None
    for kind, block, heading in PARTS.findall(page.read_text("utf-8")):
        if heading:
            anchor = anchor_of(heading)
        elif anchor == wanted and kind == "sh":
            found.append(Step(block))
        elif anchor == wanted and kind == "text":
            found[-1].shown = block
    if not found:
        raise AssertionError(f"{place} has no commands")
    return found


def squeeze(text):
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def pattern_of(line):
    if line == "...":
        return r"(?:.*\n)*"
    pattern, end = "", 0
    variables = "|".join(f"({one})" for one in VARIABLE)
    for match in re.finditer(rf"{variables}|\.\.\.", line):
        pattern += re.escape(line[end : match.start()])
        pattern += VARIABLE[match.lastindex - 1] if match.lastindex else ".*"
        end = match.end()
    return pattern + re.escape(line[end:]) + r"\n"


def shows(shown, printed):
    pattern = "".join(map(pattern_of, squeeze(shown)))
    return bool(re.fullmatch(pattern, "".join(f"{x}\n" for x in squeeze(printed))))


class Step:
    def __init__(self, block):
        self.commands, self.shown = list(split(block)), None

    def run_with(self, execute):
        """`execute` runs one command, and returns its output or its Running.
        Returns these results, and fails if they differ from the shown output."""
        results = [execute(command) for command in self.commands]

        def printed():
            return "".join(r if isinstance(r, str) else r.said() for r in results)

        def matches():
            later_lines = "...\n" if isinstance(results[-1], Running) else ""
            return self.shown is None or shows(self.shown + later_lines, printed())

        def repeat():
            results[-1] = execute(self.commands[-1])
            return matches()

        if isinstance(results[-1], Running):
            marmot.eventually(matches)
        elif not matches() and REPEATED.search(self.commands[-1]):
            marmot.eventually(repeat, 3 * marmot.DEADLINE, 1)
        if not matches():
            raise AssertionError(
                f"{self.commands} printed:\n{printed()}\nThe manual shows:\n{self.shown}"
            )
        return results

    def on(self, *hosts):
        """Runs the step on each host in turn, and returns the last output."""
        return ["".join(self.run_with(host.type)) for host in hosts][-1]


class Running:
    """A command that has a terminal of its own, and does not end by itself."""

    def __init__(self, enter, command, **options):
        self.command = command
        self.screen, path = tempfile.mkstemp()
        os.unlink(path)
        self.process = NodeProcess(
            [*enter, "bash", "-c", f"exec {command}"],
            stdin=subprocess.DEVNULL,
            stdout=self.screen,
            stderr=self.screen,
            **options,
        )

    def said(self):
        return os.pread(self.screen, 1 << 24, 0).decode(errors="replace")

    def wait_for(self, pattern):
        marmot.eventually(
            lambda: re.search(pattern, self.said()) or self.process.poll() is not None
        )
        if not re.search(pattern, self.said()):
            raise AssertionError(f"{self.command}: no {pattern!r} in\n{self.said()}")

    def terminate(self):
        """Stops the command, which nsenter runs as its child."""
        pid = self.process.pid
        self.process.signals.add(signal.SIGTERM)
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as children:
            os.kill(int(children.read()), signal.SIGTERM)
        self.process.wait()

    def close(self):
        """Kills the command, and returns its problems."""
        self.process.kill()
        self.process.wait()
        nodes = [self.process] if NODE.search(self.command) else []
        found = problems(self.command, nodes, self.said())
        os.close(self.screen)
        return found


class Reader:
    """Types into one terminal, and opens another for each command that stays.
    `enter` stands before their shells; `options` are those of Popen."""

    def __init__(self, enter=(), **options):
        self.enter, self.options, self.running = enter, options, []
        self.command = None
        self.shell = marmot.spawn(
            [*enter, "bash"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            **options,
        )

    def close(self):
        require_none(self.kill())

    def kill(self):
        """Kills all commands, and returns their problems."""
        found = []
        while self.running:
            found += self.running.pop().close()
        with self.shell:
            self.shell.kill()
        return found

    def start(self, command):
        self.running.append(Running(self.enter, command, **self.options))
        return self.running[-1]

    def wait_for_nodes(self):
        for one in self.running:
            if NODE.search(one.command):
                one.wait_for(r"\bready node=")

    def type(self, command):
        """What it has printed; it has to succeed."""
        self.begin(command)
        return self.end()

    def begin(self, command):
        self.command = command
        line = f"{{ {command}\n}} </dev/null; printf '\\0status %d\\n' $?\n"
        self.shell.stdin.write(line.encode())

    def end(self, timeout=2 * marmot.DEADLINE):
        command, said = self.command, b""
        while END not in said or not said.endswith(b"\n"):
            ready = select.select([self.shell.stdout], [], [], timeout)[0]
            more = self.shell.stdout.read(1 << 16) if ready else b""
            if not more:
                raise AssertionError(f"{command}: does not end, after {said!r}")
            said += more
        text, status = said.rsplit(END, 1)
        if int(status) != 0:
            raise AssertionError(f"{command}: status {int(status)}\n{text.decode()}")
        require_none(problems(command, [], text.decode()))
        return text.decode()

    def execute(self, command):
        """Waits for the nodes as a person would, unless it starts another one."""
        if not NODE.search(command):
            self.wait_for_nodes()
        return self.start(command) if STAYS.search(command) else self.type(command)

    def follow(self, place):
        """Runs all steps in order. Returns each command's output, or its Running."""
        return [r for step in steps(place) for r in step.run_with(self.execute)]
