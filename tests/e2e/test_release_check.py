"""scripts/release-check, in a repository with two small suites."""

import pathlib
import shutil
import tempfile
import unittest

import marmot

SUITES = "one echo ran >>build/runs; echo 3 skipped\ntwo test -e build/fixed\n"
COMMIT = "git add . && git -c user.name=test -c user.email= commit -qm test"


class ReleaseCheck(unittest.TestCase):
    def setUp(self):
        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shell(
            "git init -q; mkdir -p scripts tests/release; echo build >.gitignore"
        )
        shutil.copy(marmot.ROOT / "scripts/release-check", self.tree / "scripts")
        (self.tree / "tests/release/suites").write_text(SUITES)
        self.shell(COMMIT)

    def shell(self, script, status=0):
        done = marmot.run(["sh", "-ec", f"cd {self.tree}; {script}"])
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def check(self, arguments, status, pattern):
        output = self.shell(f"scripts/release-check {arguments}", status)
        self.assertRegex(output, pattern)

    def test_it_resumes_and_counts_only_the_results_of_this_commit(self):
        self.check("three", 2, "there is no suite three")
        self.check("one", 1, r"one +passed .* 3 skipped\ntwo +not run")
        self.check("", 1, r"two +FAILED")
        self.shell("touch build/fixed")
        self.check("", 0, r"one +passed.*\ntwo +passed")
        self.assertEqual(self.shell("cat build/runs"), "ran\n")
        self.shell("touch new")
        self.check("-table", 2, "Commit your changes")
        self.shell(COMMIT)
        self.check("-table", 1, r"one +not run.*\ntwo +not run")
