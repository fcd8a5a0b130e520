"""The commands of README.md and docs/, and somebody who types them.

A place is a page and the anchor of a section, as in a link: "PEERS.md#certificates".
Its commands are what stands in its blocks of the language sh.
"""

import os
import re
import select
import shlex
import subprocess
import tempfile

import marmot

PAGES = [marmot.ROOT / "README.md", *sorted((marmot.ROOT / "docs").glob("*.md"))]
PARTS = re.compile(r"^```(\w*)\n(.*?)^```$|^#+ ([^\n]*)", re.DOTALL | re.MULTILINE)
NODE = re.compile(r"(^|/|-- )marmot -(?!cleanup|claim)")
END = b"\0status "


def is_whole(text):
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
    return [command for block in blocks("sh")[place] for command in split(block)]


class Running:
    """A command that has a terminal of its own, and does not end by itself."""

    def __init__(self, enter, command, **options):
        self.command = command
        self.screen, path = tempfile.mkstemp()
        os.unlink(path)
        self.process = marmot.spawn(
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

    def close(self):
        self.process.kill()
        self.process.wait()
        os.close(self.screen)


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
        for one in self.running:
            one.close()
        self.shell.kill()
        self.shell.communicate()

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
        return text.decode()

    def follow(self, place):
        """All its commands, in order. Returns what each one has printed, or its
        Running. Like a person, it goes on when the nodes are ready."""
        results = []
        for command in commands(place):
            if not NODE.search(command):
                self.wait_for_nodes()
            stays = NODE.search(command) or " -follow" in command
            results.append(self.start(command) if stays else self.type(command))
        return results
