"""A compiled-in SQLite gets the VFS, or keeps working without it."""

import pathlib
import shutil
import subprocess
import tempfile
import time

import marmot
from case import Case
from methods import session_with

INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"
# Only Marmot's VFS answers this pragma.
POSITION = "PRAGMA marmot_position"
HAS_VFS = r"\d+:[0-9a-f]{16}\n"
WAIT = "PRAGMA busy_timeout = 30000"
# It has SQLite's array of VFSs and a table of the right shape. A call aborts it.
LOOKALIKE = r"""
#include <sqlite3ext.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

static void trap(void) { abort(); }
static int own_open(sqlite3_vfs *v, const char *n, sqlite3_file *f, int flags, int *out)
{
    return 42;
}
void (*const table[300])(void) = {
    [0 ... 299] = trap, [__builtin_offsetof(sqlite3_api_routines, global_recover) / 8] = 0};
#define VFS(name) {3, 120, 512, 0, name, (void *)table, own_open, 0, (void *)trap}
sqlite3_vfs all[] = {VFS("unix"), VFS("unix-none")};

int main(int count, char **words)
{
    sqlite3_vfs *volatile vfs = all;

    lstat(words[1], &(struct stat){0});
    printf("%d ", vfs->xOpen == own_open);
    printf("%d ", vfs->xOpen(vfs, words[1], 0, SQLITE_OPEN_MAIN_DB, 0));
    printf("%d", vfs->xOpen == own_open);
}
"""
# apsw passes copies of the names to the VFS below.
APSW_WRAPPER = """
import apsw, sys
apsw.Connection(sys.argv[1]).close()
class File(apsw.VFSFile):
    pass
class Wrapper(apsw.VFS):
    def xOpen(self, name, flags):
        return File("", name, flags)
vfs = Wrapper("wrapper", "")
db = apsw.Connection(sys.argv[1], vfs="wrapper")
db.set_busy_timeout(30000)
db.execute("CREATE TABLE IF NOT EXISTS rows(tag, n); INSERT INTO rows VALUES('a', 1)")
"""
# Each copy of apsw's module has an SQLite of its own.
TWO_MODULES = """
import importlib.util, sys
for module in sys.argv[2:]:
    spec = importlib.util.spec_from_file_location("apsw", module)
    apsw = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(apsw)
    db = apsw.Connection(sys.argv[1])
    db.set_busy_timeout(30000)
    db.execute("INSERT INTO rows VALUES('a', 1)")
    print(db.execute("PRAGMA marmot_position").fetchone()[0])
    db.close()
"""


class Builtin(Case):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        source = pathlib.Path(__file__).with_name("builtin.c")
        for name, options in ("program", []), ("fixed", ["-no-pie", "-Wl,-z,norelro"]):
            link = ["-s", *options, "-l:libsqlite3.a", "-lm"]
            subprocess.run(["gcc", "-o", cls.folder / name, source, *link], check=True)

    def setUp(self):
        self.nodes = self.rows_cluster(2)
        self.path = self.nodes[1].path()

    def steps(self, *steps, program="program", via=(), **env):
        done = marmot.run([*via, self.folder / program, self.path, *steps], not via, env=env)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout.replace("30000\n", "")

    def assertPrints(self, output, pattern, rows=1):
        self.assertRegex(output, rf"\A{pattern}\Z")
        self.assertSees(self.nodes[2], [(rows,)], COUNT)

    def test_a_stripped_program_gets_the_vfs(self):
        run = marmot.MARMOT, "run", "--"
        variants = {}, {"program": "fixed"}, {"via": run}
        for rows, options in enumerate(variants, 1):
            self.assertPrints(self.steps("open", WAIT, INSERT, POSITION, **options), HAS_VFS, rows)

    def test_the_search_can_be_turned_off(self):
        self.assertPrints(self.steps("open", WAIT, INSERT, POSITION, MARMOT_FIND_SQLITE="off"), "")

    def test_the_search_leaves_sqlite_uninitialized(self):
        output = self.steps("lstat", "config", "open", WAIT, INSERT, POSITION)
        self.assertPrints(output, "0\n" + HAS_VFS)

    def test_the_vfs_survives_a_shutdown_and_a_reset_of_the_system_calls(self):
        for rows, step in enumerate(("shutdown", "reset-calls"), 1):
            output = self.steps("open", step, "open", WAIT, INSERT, POSITION)
            self.assertPrints(output, HAS_VFS, rows)

    def test_threads_can_open_their_first_connections_at_once(self):
        for round_ in range(1, 6):
            self.assertPrints(self.steps("threads", "open", POSITION), HAS_VFS, 8 * round_)

    def test_an_earlier_vfs_of_the_program_keeps_the_system_calls(self):
        for rows, first in enumerate(([], ["lstat"]), 1):
            self.assertPrints(self.steps(*first, "wrap", "open", WAIT, INSERT, POSITION), "", rows)

    def test_a_later_vfs_of_the_program_can_be_in_front(self):
        self.assertPrints(self.steps("open", "wrap", "open", WAIT, INSERT, POSITION), HAS_VFS)
        done = marmot.run(
            [marmot.PYTHON, "-B", "-c", APSW_WRAPPER, self.path], True,
            env={"PYTHONPATH": marmot.MODULES})
        self.assertPrints(done.stdout, "", 2)

    def test_the_program_can_also_load_the_extension(self):
        orders = ["lstat", marmot.EXTENSION], ["open", marmot.EXTENSION], [marmot.EXTENSION]
        for rows, first in enumerate(orders, 1):
            output = self.steps(*first, "open", WAIT, INSERT, POSITION)
            self.assertPrints(output, "0\n" + HAS_VFS, rows)

    def test_two_modules_each_get_the_vfs(self):
        (module,) = (marmot.MODULES / "apsw").glob("__init__.*.so")
        copies = [shutil.copy(module, self.nodes.folder / name) for name in ("a.so", "b.so")]
        done = marmot.run([marmot.PYTHON, "-B", "-c", TWO_MODULES, self.path, *copies], True)
        self.assertPrints(done.stdout, HAS_VFS * 2, 2)

    def test_the_programs_own_file_operations_stay_guarded(self):
        self.assertPrints(self.steps("open", WAIT, INSERT, "sidecar"), "refused\n")

    def test_a_program_without_a_busy_timeout_waits_for_a_restart(self):
        steps = "open", WAIT, INSERT, "PRAGMA busy_timeout = 0", "wait", INSERT
        with marmot.spawn(
            [self.folder / "program", self.path, *steps], text=True,
            env=marmot.environment(True, MARMOT_LOCK_WAIT="20s"),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        ) as program:
            self.assertEqual([program.stdout.readline() for _ in range(2)], ["30000\n", "0\n"])
            self.nodes[1].stop()
            print(file=program.stdin, flush=True)
            time.sleep(0.5)  # The write must meet the outage.
            self.nodes[1].start()
            self.assertPrints(program.communicate(timeout=marmot.DEADLINE)[0], "", 2)

    def test_a_write_that_libsql_abandons_does_not_keep_later_ones_from_committing(self):
        """The driver is recognized by its path. A trigger begins inside an active write."""
        (self.folder / "@libsql").mkdir()
        program = shutil.copy(self.folder / "program", self.folder / "@libsql")
        writer = self.nodes.session(2)
        self.writes(writer, "CREATE TRIGGER t AFTER INSERT ON rows BEGIN SELECT 1; END")
        for rows, following in enumerate((INSERT, f"{COUNT}; {INSERT}", f"BEGIN; {INSERT}; COMMIT")):
            self.writes(writer, "BEGIN IMMEDIATE")
            steps = "lstat", "wrap", "open", f"!{INSERT}", "wait", WAIT, following
            with marmot.spawn(
                [program, self.path, *steps], text=True, env=marmot.environment(True),
                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            ) as driver:
                self.assertEqual(driver.stdout.readline(), "database is locked\n")
                writer.sql("ROLLBACK")
                output = driver.communicate("\n", timeout=marmot.DEADLINE)[0]
            self.assertPrints(output, r"30000\n(\d\n)?", rows + 1)

    def test_without_a_busy_timeout_a_write_waits_once_per_outage_and_not_for_writers(self):
        session = session_with(self, "compiled-in", self.path, {"MARMOT_LOCK_WAIT": "2s"})
        self.writes(session, INSERT)
        session.sql("PRAGMA busy_timeout = 0")
        writer = self.nodes.session(1)
        self.writes(writer, "BEGIN IMMEDIATE")
        self.assertLess(self.assertRefused(session, INSERT).seconds, 1.5)
        writer.sql("ROLLBACK")
        self.nodes[1].stop()
        self.assertGreater(self.assertRefused(session, INSERT).seconds, 1.9)
        self.assertLess(self.assertRefused(session, INSERT).seconds, 1.5)


class Lookalike(Case):
    def test_nothing_of_it_is_called_and_it_gets_its_method_back(self):
        program = self.cluster(1, start=False).folder / "lookalike"
        compiler = ["gcc", "-w", "-xc", "-", "-o", program]
        subprocess.run(compiler, input=LOOKALIKE, text=True, check=True)
        self.assertEqual(marmot.run([program, "a.db"], True).stdout, "0 42 1")
