"""A fixed set of seeds of the differential test, and checks of the test itself."""

import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import marmot

sys.path.append(str(marmot.ROOT / "tests" / "differential"))
import executors
from calls import FILES, Call, Connection, Script
from comparison import Comparison
from generator import generate
from minimizer import minimize
from sides import Testbed

RUNNER = marmot.ROOT / "tests" / "differential" / "run.py"
SEEDS_PER_METHOD = 10


class SameAsPlainSqlite(unittest.TestCase):
    slow = True

    def compare(self, method, first):
        self.run_seeds(SEEDS_PER_METHOD, "--method", method, "--first", first)

    def run_seeds(self, seeds, *flags):
        command = [sys.executable, RUNNER, "--jobs", 2, "--seeds", seeds, *flags]
        with marmot.spawn(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            output = process.stdout.read()
        self.assertEqual(process.returncode, 0, output)
        self.assertIn(f"{seeds} of {seeds} seeds", output)

    def test_with_ld_preload_and_a_shared_sqlite(self):
        self.compare("preload", 1)

    def test_with_reservations(self):
        with mock.patch.dict(os.environ, MARMOT_BEGIN="reserve"):
            self.compare("preload", 401)

    def test_with_ld_preload_and_a_compiled_in_sqlite(self):
        self.compare("compiled-in", 101)

    def test_with_a_compiled_in_sqlite_that_lacks_the_vfs(self):
        self.compare("system-calls", 101)

    def test_with_the_loadable_extension(self):
        self.compare("vfs", 201)

    def test_with_the_extension_as_the_default_vfs(self):
        self.compare("plain-paths", 501)

    def test_with_marmot_run_and_a_static_program(self):
        self.compare("run", 301)

    def test_a_lock_that_is_reserved_on_another_node_refuses_no_pool(self):
        self.run_seeds(1, "--method", "run", "--first", 9179)

    def test_file_operations_with_each_method(self):
        self.run_seeds(6, "--files")


class Detection(unittest.TestCase):
    def test_each_kind_of_difference_is_reported(self):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        executors.build(directory)
        testbed = self.enterContext(contextlib.closing(Testbed(directory)))

        def kinds(statement):
            connection = Connection(1, 0, 0)
            body = [
                Call(connection, "open", (FILES["main"], "rw")),
                Call(connection, "sql", (statement,)),
            ]
            run = Comparison(testbed, "preload", 1, generate(1)._replace(body=body))
            return {difference.kind for difference in run.differences}

        self.assertEqual(kinds("SELECT * FROM t0"), set())
        self.assertEqual(kinds("SELECT random()"), {"sql: different rows"})
        self.assertEqual(kinds("PRAGMA marmot_wait"), {"sql: code 1 instead of 0"})
        self.assertEqual(
            kinds("UPDATE t0 SET v = randomblob(99)"), {"final content: different rows"}
        )
        with open(testbed.cluster[2].log_path, "a") as log:
            log.write("12:00:00.000 E example\n")
        self.assertEqual(kinds("SELECT 1"), {"node: E example (node N)"})

    def test_the_minimizer_keeps_only_the_necessary_calls(self):
        script = Script([], [], list(range(100)))
        shortest = minimize(script, lambda s: {3, 50, 51} <= set(s.body), 60)
        self.assertEqual(shortest.body, [3, 50, 51])
