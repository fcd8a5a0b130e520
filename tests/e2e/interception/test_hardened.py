"""Programs in hardened systemd units (tests/lib/hardened.py), and private databases."""

import functools
import os
import pathlib
import subprocess
import tempfile
import unittest

import guest
import marmot
from service_user import GROUP, OTHER, SERVICE, WEB, ServiceUserCase, as_user

HARDENED = marmot.ROOT / "tests" / "lib" / "hardened.py"
METHODS = "shared", "compiled-in", "extension", "static", "singleton"
COUNT = "SELECT count(*) FROM t"

# Each argument is a step. A step that is no file operation is SQL.
STEPS = r"""
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

static sqlite3 *db;

static int open_database(const char *path)
{
    const char *extension = getenv("EXTENSION");

    sqlite3_close(db);
    if (extension != NULL) {
        sqlite3_open(":memory:", &db);
        sqlite3_enable_load_extension(db, 1);
        sqlite3_load_extension(db, extension, NULL, NULL);
    }
    return sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                           extension != NULL ? "marmot" : NULL) ||
           sqlite3_busy_timeout(db, 20000);
}

static int step(const char *text)
{
    char a[512], b[512];
    unsigned mode;

    if (sscanf(text, "open %s", a) == 1)
        return open_database(a);
    if (sscanf(text, "chmod %o %s", &mode, a) == 2)
        return chmod(a, mode);
    if (sscanf(text, "mkdir %o %s", &mode, a) == 2)
        return mkdir(a, mode);
    if (sscanf(text, "rename %s %s", a, b) == 2)
        return rename(a, b);
    if (sscanf(text, "unlink %s", a) == 1)
        return unlink(a);
    if (sscanf(text, "umask %o", &mode) == 1)
        return umask(mode), 0;
    if (strcmp(text, "hide") == 0)
        return prctl(PR_SET_DUMPABLE, 0);
    return sqlite3_exec(db, text, NULL, NULL, NULL);
}

int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (step(argv[i]) != 0) {
            printf("%s: %m, %s\n", argv[i], sqlite3_errmsg(db));
            return 1;
        }
    }
    return sqlite3_close(db);
}
"""
CREATE, INSERT = "CREATE TABLE IF NOT EXISTS t(a)", "INSERT INTO t VALUES(1)"


@functools.cache
def build_steps(*flags):
    with tempfile.TemporaryDirectory() as directory:
        program = pathlib.Path(directory, "steps")
        command = ["gcc", "-w", *flags, "-o", program, "-xc", "-", "-lsqlite3", "-lm"]
        subprocess.run(command, input=STEPS, text=True, check=True, stderr=subprocess.DEVNULL)
        return program.read_bytes()


class Unit(ServiceUserCase):
    user, private_users = SERVICE, True

    def setUp(self):
        super().setUp()
        for name, flags in ("steps", []), ("static", ["-static"]):
            (self.hosts.folder / name).write_bytes(build_steps(*flags))
            (self.hosts.folder / name).chmod(0o755)
        (self.hosts.folder / "alone").mkdir()
        marmot.alone(marmot.PRELOAD, self.hosts.folder / "alone")

    def in_unit(self, node, *command, options=()):
        options = [*options, *["--private-users"] * self.private_users]
        unit = [*options, self.user, GROUP, self.hosts.folder, node.dbs]
        return marmot.run([marmot.PYTHON, HARDENED, *unit, *command])

    def run_steps(self, node, method, path, *steps, options=()):
        folder = self.hosts.folder
        run = [folder / "marmot", "run"]
        command = {
            "shared": ["env", f"LD_PRELOAD={folder}/libmarmot-preload.so", folder / "steps"],
            "compiled-in": ["env", f"LD_PRELOAD={folder}/alone/libmarmot-preload.so", folder / "steps"],
            "extension": ["env", f"EXTENSION={folder}/libmarmot", folder / "steps"],
            "library under run": [*run, "--", folder / "steps"],
            "static": [*run, "--", folder / "static"],
            "singleton": [*run, "-singleton", path, "--", folder / "static"],
        }[method]
        options = [*options, *["--allow", "seccomp"] * (command[0] != "env")]
        return self.in_unit(node, *command, *steps, options=options)

    def assertRuns(self, node, method, path, *steps, **options):
        done = self.run_steps(node, method, path, *steps, **options)
        self.assertEqual(done.returncode, 0, f"{method}: {done.stdout}")

    def assertCount(self, name, count, nodes=None):
        for node in nodes or self.hosts.nodes:
            self.assertSees(node, [(count,)], COUNT, f"d/{name}")

    def assertPrivate(self, name):
        for node in self.hosts.nodes:
            read = marmot.run([*as_user(OTHER), "head", "-c0", node.dbs / f"{name}.db"])
            self.assertIn("Permission denied", read.stdout, f"{name} on node {node.id}")

    def check_private_databases(self):
        for method in METHODS:
            path = self.hosts[1].dbs / f"{method}.db"
            for _ in range(2):
                steps = f"open {path}", "PRAGMA journal_mode=WAL", CREATE, INSERT
                self.assertRuns(self.hosts[1], method, path, *steps, f"open {path}", INSERT)
            self.assertCount(method, 4)
            self.assertPrivate(method)


class OneUser(Unit):
    """The node runs as the application's user, and all restrictions apply."""

    def test_the_filter_kills(self):
        done = self.in_unit(self.hosts[1], "chown", SERVICE, self.hosts[1].dbs)
        self.assertEqual(done.returncode, -31, done.stdout)

    def test_each_method_creates_a_database_that_is_private_on_every_host(self):
        self.check_private_databases()

    @marmot.expensive
    def test_a_singleton_sets_the_mode_also_after_a_failover(self):
        def start(node):
            path = node.dbs / "app.db"
            steps = f"open {path}", CREATE, INSERT, f"chmod 600 {path}", INSERT
            self.assertRuns(node, "singleton", path, *steps)

        start(self.hosts[1])
        start(self.hosts[1])
        self.assertCount("app", 4)
        self.hosts[1].kill()
        start(self.hosts[2])
        self.assertCount("app", 6, self.hosts.nodes[1:])

    @marmot.expensive
    def test_a_program_creates_directories_with_any_mode(self):
        for method in METHODS[:-1]:
            for mode in "755", "700":
                directory = self.hosts[1].dbs / f"{method}-{mode}"
                steps = "umask 002", f"mkdir {mode} {directory}", f"open {directory}/app.db"
                self.assertRuns(self.hosts[1], method, None, *steps, CREATE, INSERT)
                self.assertCount(f"{directory.name}/app", 1)

    def test_a_program_renames_and_deletes(self):
        """The directory has another group than a new one gets."""
        node = self.hosts[1]
        for method in "shared", "library under run", "static":
            old, new = node.dbs / "old", node.dbs / "new"
            self.assertRuns(node, method, None, f"mkdir 700 {old}", f"open {old}/a.db", CREATE, INSERT)
            os.chown(old, SERVICE, 0)
            self.assertRuns(node, method, None, f"rename {old} {new}", f"rename {new}/a.db {new}.db")
            self.assertCount("new", 1)
            self.assertRuns(node, method, None, f"unlink {new}.db")
            self.assertBecomes(lambda: list(self.hosts.folder.glob("n*/d/new.db")), [])

    def test_the_supervisor_survives_a_program_that_it_cannot_inspect(self):
        path = self.hosts[1].dbs / "app.db"
        steps, options = ["hide", f"open {path}", CREATE], ["--protect-proc", "off"]
        done = self.run_steps(self.hosts[1], "static", path, *steps, options=options)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("cannot inspect", done.stdout)

    def test_marmot_run_names_the_call_that_the_unit_must_allow(self):
        done = self.in_unit(self.hosts[1], self.hosts.folder / "marmot", "run", "--", "true")
        self.assertEqual(done.returncode, 126, done.stdout)
        self.assertIn("SystemCallFilter=seccomp", done.stdout)


class SeparateUsers(Unit):
    """The application is in the node's group."""

    user, private_users = WEB, False

    def test_each_method_creates_a_database_that_is_private_on_every_host(self):
        self.check_private_databases()

    def check_writes_after_chmod(self, methods):
        """The node has usually not opened the file by then."""
        for number, method in enumerate(methods):
            path = self.hosts[1].dbs / f"{method}{number}.db"
            steps = "umask 002", f"open {path}", CREATE, f"chmod 600 {path}", INSERT, INSERT
            self.assertRuns(self.hosts[1], method, path, *steps)
            self.assertCount(path.stem, 2)

    def test_a_connection_keeps_writing_after_chmod(self):
        self.check_writes_after_chmod(["shared"])

    @marmot.expensive
    def test_each_method_keeps_writing_after_chmod(self):
        self.check_writes_after_chmod(METHODS[:-1] * 3)

    def test_the_node_reopens_an_empty_wal_after_chmod(self):
        node = self.hosts[1]
        path = node.dbs / "app.db"
        self.assertRuns(node, "shared", path, "umask 002", f"open {path}", CREATE)
        node.wait_log("ready db=app.db .*txid=1")
        path.chmod(0o600)
        descriptors = pathlib.Path(f"/proc/{node.process.pid}/fd")

        def has_wal_open():
            return f"{path}-wal" in map(os.path.realpath, descriptors.iterdir())

        self.assertBecomes(has_wal_open, False)
        with guest.Guest(str(path)):
            self.assertBecomes(has_wal_open, True)
            self.assertRuns(node, "shared", path, f"open {path}", INSERT)

    def stray_directory(self):
        """Returns a database in a directory that has the application's own group."""
        directory = self.hosts[1].folder / "stray"
        marmot.make_database(directory / "a.db", f"{CREATE}; {INSERT}", journal="delete")
        for path, mode in (directory, 0o755), (directory / "a.db", 0o644):
            os.chown(path, WEB, WEB)
            path.chmod(mode)
        return directory

    def test_a_directory_is_moved_in_without_chown(self):
        node, folder = self.hosts[1], self.hosts.folder
        unit = [marmot.PYTHON, HARDENED, WEB, GROUP, folder, node.folder]
        library = f"LD_PRELOAD={folder}/libmarmot-preload.so"
        done = marmot.run([*unit, "env", library, "mv", self.stray_directory(), node.dbs])
        self.assertEqual((done.returncode, done.stdout), (0, ""))
        self.assertCount("stray/a", 1)

    def test_the_filter_of_marmot_run_does_not_prevent_chown(self):
        node = self.hosts[1]
        command = [self.hosts.folder / "marmot", "run", "--", "mv", self.stray_directory(), node.dbs]
        done = marmot.run([*as_user(WEB), *command])
        self.assertEqual((done.returncode, done.stdout), (0, ""))
        self.assertEqual(pathlib.Path(node.dbs, "stray").stat().st_gid, GROUP)


if __name__ == "__main__":
    unittest.main()
