"""The release gate and make explore, in a repository with small suites."""

import pathlib
import re
import shutil
import tempfile
import unittest

import marmot

COMMIT = "git add . && git -c user.name=test -c user.email= commit -qm test"
SEARCHES = r"""
[DEFAULT]
build = echo built >>build/builds
failed = ^seed (\d+)\b
minutes = 0.02
alone = no
[tenth]
run = sleep 0.2; ! seq {first} {last} | grep '0$' | sed 's/^/seed /' | grep .
seeds = 20
minutes = 0.08
[broken]
build = false
run = true
seeds = 1
[long]
run = echo long >>build/runs
[endless]
run = true
minutes = 100
[hangs]
run = sleep 600
"""


class Tree(unittest.TestCase):
    def setUp(self):
        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shell("git init -q; mkdir -p scripts tests/release; echo build >.gitignore")
        for path in "scripts/release-check", "tests/release/explore.py":
            shutil.copy(marmot.ROOT / path, self.tree / path)

    def shell(self, script, status=0):
        done = marmot.run(["sh", "-ec", f"cd {self.tree}; {script}"])
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout


class ReleaseCheck(Tree):
    def define(self, *suites):
        (self.tree / "tests/release/gate").write_text("\n".join(suites) + "\n")
        self.shell(COMMIT)

    def check(self, arguments, status, pattern):
        self.assertRegex(self.shell(f"scripts/release-check {arguments}", status), pattern)

    def test_it_passes_only_if_every_suite_passes_in_one_run(self):
        self.define("one 1m echo 3 skipped", "two 1m echo ran >>build/runs; test -e build/fixed")
        self.check("three", 2, "there is no suite three")
        self.check("", 1, r"one +passed +1 .* 3 skipped\ntwo +FAILED +1 ")
        self.assertEqual(self.shell("cat build/runs"), "ran\n")
        self.shell("touch build/fixed")
        self.check("two", 1, r"one +not run.*\ntwo +passed")
        self.check("", 0, r"2 of 2 suites passed on \w+ in 0 minutes")
        self.shell("touch new")
        self.check("", 2, "Commit your changes")

    def test_a_suite_runs_again_only_after_its_time_limit(self):
        self.define(
            "slow 5s test -e build/warm || { touch build/warm; sleep 600; }",
            "hangs 1s sleep 600",
            "inner 1m timeout 0.1 sleep 600",
        )
        self.check("", 1, r"slow +passed +2 .*\nhangs +TIME LIMIT +2 .*\ninner +FAILED +1 ")


class Explore(Tree):
    def explore(self, arguments, status):
        (self.tree / "tests/release/explore.ini").write_text(SEARCHES)
        return self.shell(f"python3 tests/release/explore.py {arguments}", status)

    def test_it_counts_failed_seeds_and_prints_a_command_for_each(self):
        output = self.explore("0.12 tenth broken endless", 1)
        failures, runs = map(int, re.search(r"^tenth +(\d+) +(\d+)", output, re.MULTILINE).groups())
        self.assertEqual(10 * failures, runs)
        commands = re.findall(r"To repeat it:\n +(sleep.*)", output)
        self.assertEqual(len(set(commands)), failures)
        self.assertRegex(self.shell(commands[0], 1), r"^seed \d+0\n$")
        self.assertIn("not run: broken endless\n", output)
        self.assertIn("build failed", output)
        self.assertEqual(self.shell("cat build/builds"), "built\n")

    def test_a_long_suite_runs_once_and_has_a_time_limit(self):
        self.assertIn("0 failures in 1 runs", self.explore("1 long", 0))
        self.assertRegex(self.explore("1 long hangs", 1), r"(?s)^building.*hangs: 1 .*long: 0 .*time limit")
        self.assertEqual(self.shell("cat build/runs"), "long\nlong\n")
