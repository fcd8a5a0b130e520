"""Under marmot run, a busy handler's sleep ends when the write lock arrives."""

import subprocess
import time

import marmot
from case import Case

# For each input line, the program writes once and then sleeps once more.
SOURCE = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int form;

static long long now_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000000ll + t.tv_nsec;
}

static int nap(void *name, int count)
{
    static struct timespec rest;
    struct timespec length = {0, 100000000};
    long long began = now_ns();

    if (form == 'g')
        nanosleep(&length, NULL);
    else
        syscall(SYS_nanosleep, &length, &rest);
    dprintf(1, "%s %s\n", (char *)name,
            now_ns() - began < 99000000 ? "short" : "full");
    return 1;
}

static int ofd_fcntl(int fd, int command, struct flock *lock)
{
    if (command == F_SETLK) {
        command = F_OFD_SETLK;
        lock->l_pid = 0;
    }
    return fcntl(fd, command, lock);
}

int main(int argc, char **argv)
{
    char line[32];
    sqlite3 *db;

    if (argc > 2)
        sqlite3_vfs_find(0)->xSetSystemCall(0, "fcntl", (void *)ofd_fcntl);
    sqlite3_open(argv[1], &db);
    sqlite3_busy_handler(db, nap, "busy");
    while (fgets(line, sizeof line, stdin) != NULL) {
        form = line[0];
        if (sqlite3_exec(db, "INSERT INTO rows VALUES('x', random())", 0, 0, 0))
            return 1;
        nap("own", 0);
    }
}
"""


class RunSleep(Case):
    def start(self, node, *arguments):
        refused = marmot.run([marmot.MARMOT, "run", "--", "/bin/true"])
        if refused.returncode != 0:
            self.skipTest(refused.stdout.strip())
        program = node.folder / "sleeper"
        subprocess.run(
            ["gcc", "-static", "-o", program, "-xc", "-"]
            + ["-lsqlite3", "-lm", "-lz", "-ldl"],
            input=SOURCE.encode(),
            check=True,
            stderr=subprocess.DEVNULL,
        )
        process = marmot.spawn(
            [marmot.MARMOT, "run", "--", program, node.path(), *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=marmot.environment(False),
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def is_woken(self, program, holder, form):
        holder.sql("BEGIN IMMEDIATE")
        print(form, file=program.stdin, flush=True)
        for _ in range(2):
            self.assertEqual(program.stdout.readline(), "busy full\n")
        time.sleep(0.04)  # This aims at the middle of the next sleep.
        holder.sql("ROLLBACK")
        sleeps = []
        while (line := program.stdout.readline()).startswith("busy"):
            sleeps.append(line)
        self.assertEqual(line, "own full\n")
        return "busy short\n" in sleeps

    def test_a_sleep_after_a_refused_ofd_lock_is_not_shortened(self):
        cluster = self.rows_cluster(1)
        holder = cluster.session(1)
        program = self.start(cluster[1], "ofd")
        for _ in range(2):
            self.assertFalse(self.is_woken(program, holder, "modernc"))

    def test_only_the_arrival_of_the_lock_shortens_a_sleep(self):
        cluster = self.rows_cluster(1)
        holder = cluster.session(1)
        program = self.start(cluster[1])
        for form in "glibc", "modernc":
            # The lock can also arrive between two sleeps.
            self.assertTrue(
                any(self.is_woken(program, holder, form) for _ in range(30)), form
            )
