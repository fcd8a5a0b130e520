"""The runners fail a test whose node failed unnoticed, and an unexpected skip."""

import os
import pathlib
import subprocess
import tempfile
import unittest

import marmot

RUNNER = """
import os, resource, signal, unittest
import run, case, manual, marmot
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

def die(process, number):
    os.kill(process.pid, number)
    os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)

class Sample(case.Case):
    def runTest(self):
        node = self.cluster(1, start=False)[1]
        {body}

print(run.run_tests([Sample()]))
"""
START = "node.start().wait_ready(); "
CMOCKA = """
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
static void NAME(void **state) { BODY; }
int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(NAME)};
    return cmocka_run_group_tests(tests, NULL, NULL) +
           cmocka_run_group_tests(tests, NULL, NULL);
}
"""
MARKED = """
import marmot, unittest

class Mixed(unittest.TestCase):
    def test_cheap(self): pass
    @marmot.expensive
    def test_method(self): pass

@marmot.expensive
class Whole(unittest.TestCase):
    def test_class(self): pass
"""
SELECTOR = """
import run, sys
for option in None, "--short", "--long":
    print(*(test.id().split("_")[-1] for test in run.select_tests(sys.argv[1], option)))
"""
PASSED, FAILED, SKIPPED = (1, 0, 0), (0, 1, 0), (0, 0, 1)
UNLESS_ROOT = FAILED if os.geteuid() == 0 else SKIPPED


class Verdicts(unittest.TestCase):
    def output(self, *command, **env):
        return subprocess.run(
            command,
            env=marmot.environment(False, TMPDIR=self.folder, **env),
            cwd=pathlib.Path(__file__).parents[1],
            stdout=subprocess.PIPE,
            text=True,
            timeout=120,
            check=False,
        ).stdout

    def setUp(self):
        folder = tempfile.TemporaryDirectory(dir=marmot.FAST_FOLDER)
        self.folder = self.enterContext(folder)

    def check(self, body, counts, message="", **env):
        command = marmot.PYTHON, "-c", RUNNER.format(body=body)
        output = self.output(*command, MARMOT_BUILD=marmot.BUILD, **env)
        self.assertTrue(output.endswith(f"{counts}\n"), output)
        self.assertIn(message, output)

    def check_cmocka(self, name, body, counts, **env):
        program = f"{self.folder}/sample"
        subprocess.run(
            ["gcc", "-o", program, "-xc", "-", "-lcmocka"],
            input=CMOCKA.replace("NAME", name).replace("BODY", body).encode(),
            check=True,
        )
        output = self.output(marmot.ROOT / "scripts/run-tests", "unit", program, **env)
        self.assertIn("unit: {} passed, {} failed, {} skipped".format(*counts), output)

    def test_exits_that_the_test_caused_or_awaited_pass(self):
        self.check(
            f"{START}node.stop(); {START}node.kill(); node.start('-no').wait_exit()",
            PASSED,
        )

    def test_an_abort_that_the_test_ignores(self):
        self.check(f"{START}die(node.process, signal.SIGABRT)", FAILED, "of SIGABRT")

    def test_a_crash_that_is_awaited_and_followed_by_a_restart(self):
        body = f"{START}die(node.process, signal.SIGSEGV); node.wait_exit(); {START}"
        self.check(body, FAILED, "of SIGSEGV")

    def test_a_kill_from_outside(self):
        body = f"{START}die(node.process, signal.SIGKILL); node.kill()"
        self.check(body, FAILED, "of SIGKILL")

    def test_a_clean_exit_that_the_test_did_not_request(self):
        self.check(f"{START}die(node.process, signal.SIGTERM)", FAILED, "status 0")

    def test_an_error_exit_before_a_stop(self):
        self.check("node.start('-no').process.wait(); node.stop()", FAILED, "status 2")

    def test_a_failed_assertion_in_the_log_of_an_earlier_start(self):
        body = f"node.log_path.write_text('E assertion_failed at=a.c:1'); {START}"
        self.check(body, FAILED, "logged: E assertion_failed")

    def test_a_failed_assertion_in_a_command(self):
        self.check("marmot.run(['echo', 'assertion_failed'])", FAILED, "logged:")

    def test_a_cluster_that_the_test_never_closes(self):
        body = "die(marmot.Cluster(1).start()[1].process, signal.SIGABRT)"
        self.check(body, (1, 1, 0), "of SIGABRT")

    def test_a_node_that_the_manual_starts(self):
        self.check(
            "reader = manual.Reader(); self.addCleanup(reader.close); "
            "running = reader.start(' '.join(map(str, node.command()))); "
            "reader.wait_for_nodes(); die(running.process, signal.SIGABRT)",
            FAILED,
            "of SIGABRT",
        )

    def test_a_skip_needs_a_listed_reason_that_holds(self):
        self.check("self.skipTest('no chromium')", FAILED, "unexpected skip")
        self.check("self.skipTest('needs root')", UNLESS_ROOT)
        body = "self.skipTest('system calls alone make no chains')"
        self.check(body, FAILED)
        self.check(body, SKIPPED, MARMOT_VIA="env")

    def test_a_write_is_repeated_only_after_a_failure(self):
        """A stale snapshot refuses every attempt."""
        body = (
            "a, b = (node.cluster.session(1, preload=False) for _ in 'ab'); "
            "a.script('PRAGMA journal_mode=WAL; BEGIN; SELECT * FROM sqlite_schema'); "
            "b.sql(case.ROWS); self.writes(a, case.ROWS, 0)"
        )
        self.check(body, FAILED, "SqlError: SQLITE_BUSY")
        self.check(f"node.start('-no').wait_exit(); {body}", FAILED, "never accepted")

    def test_the_names_of_failed_tests_are_recorded(self):
        names = pathlib.Path(self.folder, "names")
        self.check("self.fail()", FAILED, MARMOT_FAILED=names)
        self.check_cmocka("bad", "fail()", (0, 2, 0), MARMOT_FAILED=names)
        self.assertEqual(
            names.read_text(), "FAIL Sample.runTest\nFAIL sample.bad (unit)\n"
        )

    def test_the_long_run_has_what_the_short_run_omits(self):
        pathlib.Path(self.folder, "test_marked.py").write_text(MARKED)
        pathlib.Path(self.folder, "long_broken.py").write_text("import missing")
        self.assertEqual(
            self.output(marmot.PYTHON, "-c", SELECTOR, self.folder).splitlines(),
            ["cheap method class", "cheap", "broken method class"],
        )

    def test_cmocka_programs(self):
        """Each program runs its test in two groups."""
        self.check_cmocka("sample", "", (2, 0, 0))
        self.check_cmocka("sample", "skip()", (0, 2, 0))
        twice = [2 * count for count in UNLESS_ROOT]
        self.check_cmocka("somebody_else_is_told_apart", "skip()", twice)
        self.check_cmocka("sample", 'puts("E assertion_failed at=a.c:1")', (2, 1, 0))
