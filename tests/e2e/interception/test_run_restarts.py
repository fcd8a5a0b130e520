"""The kernel restarts calls that the supervisor of marmot run has answered.

restarts.c imitates that for every call for which it is possible."""

import os
import pathlib
import socket
import subprocess
import tempfile
import unittest

import marmot
import tenants
from case import Case

# A static program. It runs each input line, and prints its result.
SOURCE = r"""
#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

int __real_fcntl64(int, int, void *);
ssize_t __real_pwrite64(int, const void *, size_t, off_t);

/* OFD: the locks of ncruces/go-sqlite3. */
int __wrap_fcntl64(int fd, int command, struct flock *l)
{
    if (command == F_SETLK && getenv("OFD")) {
        l->l_pid = 0;
        command = F_OFD_SETLK;
    }
    return __real_fcntl64(fd, command, l);
}

/* PAGE_FIRST: the order in which SQLite 3.55 writes a frame. */
ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t len, off_t at)
{
    static char header[24];
    static off_t page_at = -1;
    ssize_t n;

    if (len == 24 && getenv("PAGE_FIRST")) {
        memcpy(header, bytes, 24);
        page_at = at + 24;
        return 24;
    }
    n = __real_pwrite64(fd, bytes, len, at);
    if (n > 0 && at == page_at && __real_pwrite64(fd, header, 24, at - 24) < 0)
        n = -1;
    page_at = -1;
    return n;
}

static sqlite3 *db;

static int close_files(void)
{
    sqlite3_file *main, *wal;

    sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &main);
    sqlite3_file_control(db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
    return main->pMethods->xShmUnmap(main, 0) || main->pMethods->xClose(main) ||
           wal->pMethods->xClose(wal);
}

static int first_value(void *result, int count, char **values, char **names)
{
    *(int *)result = atoi(values[0]);
    return 0;
}

static int step(const char *line)
{
    char a[512], b[512];
    int value = 0;

    if (sscanf(line, "open %s", a) == 1)
        return sqlite3_open(a, &db) || sqlite3_busy_timeout(db, 20000);
    if (sscanf(line, "rename %s %s", a, b) == 2)
        return rename(a, b) == 0 ? 0 : errno;
    if (sscanf(line, "unlink %s", a) == 1)
        return unlink(a) == 0 ? 0 : errno;
    if (strcmp(line, "close\n") == 0)
        return sqlite3_close(db);
    if (strcmp(line, "close files\n") == 0)
        return close_files();
    if (strcmp(line, "hide\n") == 0)
        return prctl(PR_SET_DUMPABLE, 0);
    return sqlite3_exec(db, line, first_value, &value, NULL) ?: value;
}

int main(void)
{
    char line[2048];

    setlinebuf(stdout);
    while (fgets(line, sizeof line, stdin))
        printf("%d\n", step(line));
}
"""
CREATE, INSERT = "CREATE TABLE t(a)", "INSERT INTO t VALUES(zeroblob(9000))"
COUNT = "SELECT count(*) FROM t"


class StaticCase(Case):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="marmot-restarts-")
        cls.addClassCleanup(folder.cleanup)
        cls.program = pathlib.Path(folder.name, "program")
        cls.library = cls.program.with_name("restarts.so")
        source = cls.program.with_suffix(".c")
        source.write_text(SOURCE)
        for arguments in (
            ["-static", "-o", cls.program, source, "-lsqlite3", "-lm"]
            + ["-Wl,--wrap=fcntl64,--wrap=pwrite64"],
            ["-shared", "-fPIC", "-o", cls.library]
            + [pathlib.Path(__file__).with_name("restarts.c")],
        ):
            marmot.run(["gcc", "-w", "-D_GNU_SOURCE", *arguments]).check_returncode()
        refused = marmot.run([marmot.MARMOT, "run", "--", cls.program])
        if refused.returncode != 0:
            raise unittest.SkipTest(refused.stdout.strip())

    def setUp(self):
        self.hosts = tenants.cluster(2)
        self.addCleanup(self.hosts.close)
        self.hosts.start()

    def path(self, name, node=1):
        return tenants.folder(self.hosts[node]) / f"{name}.db"

    def start(self, before=(), stderr=None, **variables):
        process = marmot.spawn(
            [*before, marmot.MARMOT, "run", "--", self.program],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=stderr,
            text=True,
            env=marmot.environment(False, **variables),
        )
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def result(self, process, step):
        print(step, file=process.stdin, flush=True)
        return int(process.stdout.readline())

    def run_steps(self, process, *steps):
        for step in steps:
            self.assertEqual(self.result(process, step), 0, step)

    def assertOtherHostWrites(self, name, rows):
        self.assertBecomes(self.path(name, 2).exists, True)
        done = marmot.cli(self.path(name, 2), INSERT, COUNT, timeout_ms=20000)
        self.assertEqual(done.stdout, f"{rows + 1}\n")


class Restarts(StaticCase):
    def restarting(self, **variables):
        counter = self.hosts.folder / "restarts"
        self.addCleanup(lambda: self.assertGreater(counter.stat().st_size, 0))
        return self.start(LD_PRELOAD=self.library, RESTARTS=counter, **variables)

    def test_locks_and_writes(self):
        for name in "POSIX", "OFD", "PAGE_FIRST":
            process = self.restarting(**{name: 1})
            self.run_steps(process, f"open {self.path(name)}", CREATE, INSERT, INSERT)
            self.run_steps(process, "BEGIN IMMEDIATE", INSERT, "ROLLBACK", INSERT)
            self.assertOtherHostWrites(name, 3)

    def test_a_transaction_that_spills(self):
        process = self.restarting()
        self.run_steps(process, f"open {self.path('a')}", CREATE, "PRAGMA cache_size=2")
        self.run_steps(process, "BEGIN", *[INSERT] * 9, "SAVEPOINT s", *[INSERT] * 9)
        self.run_steps(process, "ROLLBACK TO s", "UPDATE t SET a = 1", INSERT, "COMMIT")
        self.assertOtherHostWrites("a", 10)

    def test_checkpoints(self):
        process = self.restarting()
        self.run_steps(process, f"open {self.path('a')}", CREATE)
        for mode in "PASSIVE", "FULL", "RESTART", "TRUNCATE":
            self.run_steps(process, INSERT, f"PRAGMA wal_checkpoint({mode})")
        self.assertOtherHostWrites("a", 4)

    def test_a_first_commit_without_a_sync(self):
        steps = f"open {self.path('a')}", "PRAGMA synchronous=OFF", CREATE, INSERT
        self.run_steps(self.restarting(), *steps)
        self.assertOtherHostWrites("a", 1)

    def test_a_first_commit_that_fails_is_not_reported_as_done(self):
        process = self.restarting(MARMOT_LOG="/dev/null")
        self.run_steps(process, f"open {self.path('a')}", "BEGIN", CREATE)
        self.hosts[1].kill()
        self.assertNotEqual(self.result(process, "COMMIT"), 0)

    def test_a_rename_and_a_deletion(self):
        process, old, new = self.restarting(), self.path("a"), self.path("b")
        self.run_steps(process, f"open {old}", CREATE, "close", f"rename {old} {new}")
        self.assertOtherHostWrites("b", 0)
        self.run_steps(process, f"unlink {new}")
        self.assertBecomes(self.path("b", 2).exists, False)


class UnusualPrograms(StaticCase):
    def test_the_write_lock_ends_when_the_files_are_closed(self):
        opened = f"open {self.path('a')}"
        self.run_steps(self.start(), opened, CREATE, "close")
        self.assertOtherHostWrites("a", 0)
        self.run_steps(self.start(), opened, "BEGIN", INSERT, "close files")
        self.run_steps(self.start(), opened, INSERT)
        self.assertOtherHostWrites("a", 2)

    def test_a_hidden_program_is_told_why_on_a_socket(self):
        """A socket cannot be reopened, and neither can another user's pipe."""
        before = ["setpriv", "--bounding-set=-sys_ptrace"] * (os.geteuid() == 0)
        opened = f"open {self.path('a')}"
        self.run_steps(self.start(), opened, CREATE)
        for steps in ["hide", opened], [opened, "BEGIN", INSERT, "hide"]:
            ours, theirs = socket.socketpair()
            with ours, theirs:
                ours.settimeout(marmot.DEADLINE)
                process = self.start(before, stderr=theirs)
                self.run_steps(process, *steps)
                self.assertNotEqual(self.result(process, f"{INSERT}; COMMIT"), 0)
                self.assertIn("cannot inspect program", ours.recv(1000).decode())
                process.kill()
        self.assertOtherHostWrites("a", 0)
