"""The Makefile's output, its list of targets, and its choice of a compiler."""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import marmot

INTERNAL = {"FORCE", "help", "missing-compiler", "missing-dependencies"}


class Make(unittest.TestCase):
    def setUp(self):
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.object = self.build / "obj/base/err.o"
        self.path = os.environ["PATH"]

    def make(self, *arguments, status=0):
        """The environment is empty, so that a calling make passes on no options."""
        done = subprocess.run(
            ["make", f"BUILD={self.build}", *arguments],
            cwd=marmot.ROOT,
            env={"PATH": self.path},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def install_a_cc_without_embed(self):
        compiler = self.build / "cc"
        compiler.write_text("#!/bin/sh\necho '#define __STDC_VERSION__ 202000L'\n")
        compiler.chmod(0o755)
        self.path = f"{self.build}:{self.path}"

    def test_a_step_prints_one_short_line(self):
        self.assertEqual(self.make(self.object), f"CC {self.object}\n")

    def test_v_prints_the_command(self):
        self.assertIn(f" -c -o {self.object} base/err.c", self.make("V=1", self.object))

    def test_a_silent_build_prints_nothing(self):
        self.assertEqual(self.make("-s", self.object), "")
        self.assertTrue(self.object.exists())

    def test_a_change_of_the_dashboard_rebuilds_the_server(self):
        server = self.build / "obj/pane/server.o"
        self.make(server)
        self.make("--question", server)
        # GCC records the relative path, and Clang the absolute one.
        changed = "-Wpane/page.html", f"-W{marmot.ROOT}/pane/page.html"
        self.make("--question", *changed, server, status=1)

    def test_a_chosen_compiler_without_embed_is_refused(self):
        self.install_a_cc_without_embed()
        output = self.make("CC=cc", self.object, status=2)
        self.assertIn("does not support C23 with #embed", output)

    def test_clang_replaces_a_default_compiler_without_embed(self):
        self.install_a_cc_without_embed()
        self.assertIn("\nclang-22 ", self.make("V=1", "--dry-run", self.object))

    def test_help_fits_on_a_screen(self):
        lines = self.make("help").splitlines()
        self.assertLess(len(lines), 24)
        self.assertLessEqual(max(map(len, lines)), 80)

    def test_help_or_the_manual_lists_each_target(self):
        rules = self.make("--dry-run", "--print-data-base", "help")
        targets = set(re.search(r"(?m)^\.PHONY:(.*)", rules)[1].split())
        manual = (marmot.ROOT / "docs/internals/TESTING.md").read_text("utf-8")
        listed = re.findall(r"(?m)^  (\S+(?: \S+)*)", self.make("help"))
        listed += re.findall(r"(?m)(?:`|^)(?:sudo )?make ([\w -]+)", manual)
        self.assertEqual(targets - INTERNAL - set(" ".join(listed).split()), set())
