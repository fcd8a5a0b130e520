"""Follows the quick start of EXTENSION.md in a manual.Reader."""

import re
import shlex

import manual
import marmot

PIP, LINK = manual.steps("EXTENSION.md#quick-start")
(NPM,) = manual.steps("EXTENSION.md#nodejs")
PAGE = marmot.ROOT / "docs/guides/EXTENSION.md"
(SELECT,) = re.findall(r"`(sql .+?)`", PAGE.read_text("utf-8"))
SLOW_SECONDS = 600


class QuickStart:
    def __init__(self, terminal):
        self.terminal = terminal

    def type(self, command):
        """Waits long enough for an installer or a compiler."""
        self.terminal.begin(command)
        return self.terminal.end(SLOW_SECONDS)

    def save(self, name, blocks):
        (program,) = blocks
        self.type(f"printf %s {shlex.quote(program)} >>{name}")

    def start(self, step):
        """Installs a package and starts the nodes, which stop when the terminal closes."""
        install, dev = step.commands
        self.type(install)
        self.type(f"log=$PWD/dev.log; : >$log; exec 3> >({dev} >>$log 2>&1); dev=$!")
        self.expect("Three nodes run")

    def stop(self):
        self.type("exec 3>&-; wait $dev")

    def link(self):
        """Puts the directory that marmot dev has printed into the page's command."""
        printed = re.search(r"^a +(\S+)/a/data/", self.type("cat $log"), re.MULTILINE)[1]
        self.type(LINK.commands[0].replace("/tmp/marmot-dev-XXXXXX", printed))

    def prompt(self, line):
        self.type(f"echo {shlex.quote(line)} >&3")

    def expect(self, pattern, query=None):
        """Waits for the output of marmot dev, and repeats `query` at its prompt."""

        def appears():
            if query:
                self.prompt(query)
            return re.search(pattern, self.type("cat $log"), re.MULTILINE)

        if not marmot.eventually(appears, 4 * marmot.DEADLINE, 0.5):
            raise AssertionError(f"no {pattern!r} in:\n{self.type('cat $log')}")

    def expect_row(self, row, query=SELECT):
        self.expect(f"^{re.escape(row)}$", query)
