"""Test files share code through tests/lib, and never import each other."""

import re
import unittest

import marmot

IMPORTS_A_TEST = re.compile(r"^\s*(?:from|import) (?:test|long)_\w+", re.MULTILINE)


class Imports(unittest.TestCase):
    def test_only_runners_import_test_files(self):
        sources = [*marmot.ROOT.glob("tests/*/*.py"), *marmot.ROOT.glob("tests/e2e/*/*.py")]
        self.assertTrue(sources)
        found = [
            f"{source.relative_to(marmot.ROOT)}: {line.strip()}"
            for source in sources
            if source.name != "run.py"
            for line in IMPORTS_A_TEST.findall(source.read_text())
        ]
        self.assertEqual(found, [], "move the shared code to tests/lib")
