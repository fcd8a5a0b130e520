"""marmot run: programs that no library can be loaded into.

The one under test is static, with SQLite and libc inside. What it has committed
it prints."""

import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
import unittest

import marmot
from case import ROWS, Case
from marmot import eventually
from stalls import StallWatch

import pane

SOURCE = r"""
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

static int run(sqlite3 *db, const char *sql)
{
    char *why = NULL;
    int rc = sqlite3_exec(db, sql, NULL, NULL, &why);

    if (rc != SQLITE_OK)
        printf("%s: %s\n", sql, why);
    return rc;
}

/* PATH TAG COUNT [SQL]: so many transactions, after this statement */
int main(int argc, char **argv)
{
    char sql[200];
    sqlite3 *db;

    setlinebuf(stdout);
    if (sqlite3_open(argv[1], &db) != SQLITE_OK)
        return 2;
    sqlite3_busy_timeout(db, 20000);
    if (argc > 4 && run(db, argv[4]) != SQLITE_OK)
        return 3;
    for (int i = 0; i < atoi(argv[3]); i++) {
        snprintf(sql, sizeof sql, "INSERT INTO rows VALUES('%s', %d)", argv[2],
                 i);
        if (run(db, sql) != SQLITE_OK)
            return 1;
        printf("%d\n", i);
    }
    return sqlite3_close(db) != SQLITE_OK;
}
"""
COUNT = "SELECT tag, count(*) FROM rows GROUP BY tag ORDER BY tag"
SERVICE = """
import os, socket
def notify(text, *fds):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
        s.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\\0"))
        socket.send_fds(s, [text.encode()], fds)
names = "LISTEN_PID", "WATCHDOG_PID"
print([os.environ[name] == str(os.getpid()) for name in names], flush=True)
notify(f"MAINPID={os.getpid()}\\nREADY=1", 1)
if os.fork() == 0:
    notify("STATUS=worker")
os.read(0, 1)
"""


def children(pid):
    with open(f"/proc/{pid}/task/{pid}/children") as file:
        return [int(word) for word in file.read().split()]


class Run(Case):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="marmot-run-")
        cls.addClassCleanup(folder.cleanup)
        cls.writer = pathlib.Path(folder.name) / "writer"
        source = cls.writer.with_suffix(".c")
        source.write_text(SOURCE)
        subprocess.run(
            [
                "gcc",
                "-static",
                "-w",
                "-o",
                cls.writer,
                source,
                "-lsqlite3",
                "-lm",
                "-lz",
                "-ldl",
            ],
            check=True,
            stderr=subprocess.DEVNULL,
        )
        refused = marmot.run([marmot.MARMOT, "run", "--", "/bin/true"])
        if refused.returncode != 0:
            raise unittest.SkipTest(refused.stdout.strip())

    def start(self, *command, env=None):
        process = marmot.spawn(
            [marmot.MARMOT, "run", "--", *command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=env or marmot.environment(False),
        )
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_three_writers_at_once(self):
        cluster = self.rows_cluster(3)
        writers = [
            self.start(self.writer, node.path(), node.id, 30) for node in cluster.nodes
        ]
        for writer in writers:
            said = writer.communicate(timeout=60)[0].split()
            self.assertEqual(said, [str(i) for i in range(30)])
            self.assertEqual(writer.returncode, 0)
        for node in cluster.nodes:
            self.assertSees(node, [("1", 30), ("2", 30), ("3", 30)], COUNT)
        self.assertSameFiles(cluster)

    def test_a_new_database_and_few_descriptors(self):
        cluster = self.cluster(3)
        done = marmot.run(
            [
                "sh",
                "-c",
                'ulimit -n 64; exec "$@"',
                "sh",
                marmot.MARMOT,
                "run",
                "--",
                self.writer,
                cluster[1].path(),
                "new",
                3,
                f"PRAGMA page_size=8192; {ROWS}",
            ]
        )
        self.assertEqual((done.returncode, done.stdout), (0, "0\n1\n2\n"))
        for node in cluster.nodes:
            self.assertSees(node, [("new", 3)], COUNT)
            self.assertSees(node, [(8192,)], "PRAGMA page_size")

    def test_without_a_busy_timeout(self):
        """Who is alone is not refused while the others get the new database."""
        cluster = self.cluster(3, databases=(), start=False)
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
            node.start("-db-dir", node.folder / "dbs")
        for node in cluster.nodes:
            node.wait_ready()
            pane.placed_leaders(node)  # A later handover would refuse a write.
        created = 0
        for i in range(24):
            with StallWatch() as stalls:
                done = marmot.run(
                    [marmot.MARMOT, "run", "--", self.writer]
                    + [cluster[1].folder / "dbs" / f"{i}.db", "x", 3]
                    + [f"PRAGMA busy_timeout=0; {ROWS}"]
                )
                # The library waits 0.4 s for the node, which a stall can use up.
                if "database is locked" in done.stdout and stalls.seconds() > 0.2:
                    continue
            self.assertEqual((done.returncode, done.stdout), (0, "0\n1\n2\n"))
            created += 1
            if created == 12:
                break
        self.assertEqual(created, 12)

    def test_a_short_busy_timeout_stays_short(self):
        """Where the node has to wait, it waits once."""
        cluster = self.cluster(3)
        for node in cluster.nodes[1:]:
            node.kill()
        time.sleep(1)
        stalls = self.enterContext(StallWatch())
        started = time.monotonic()
        done = marmot.run(
            [marmot.MARMOT, "run", "--", self.writer, cluster[1].path(), "x", 1]
            + [f"PRAGMA busy_timeout=200; {ROWS}"]
        )
        self.assertIn("database is locked", done.stdout)
        self.assertLess(time.monotonic() - started - stalls.seconds(), 2)

    def test_what_is_no_nodes_stays_as_it_is(self):
        """But where MARMOT_REQUIRE asks for a node, it can only be read."""
        with tempfile.TemporaryDirectory() as folder:
            path = f"{folder}/plain.db"
            done = marmot.run(
                [marmot.MARMOT, "run", "--", self.writer, path, "x", 2, ROWS]
            )
            self.assertEqual((done.returncode, done.stdout), (0, "0\n1\n"))
            done = marmot.run(
                [marmot.MARMOT, "run", "--", self.writer, path, "x", 1],
                env={"MARMOT_REQUIRE": "1"},
            )
            self.assertIn("readonly database", done.stdout)
            self.assertEqual(marmot.read_plain(path, COUNT), [("x", 2)])

    def test_its_supervisor_dies(self):
        """And takes the program with it, and nothing that it has said."""
        cluster = self.rows_cluster(3)
        expected = []
        for tag in "ab":
            writer = self.start(self.writer, cluster[1].path(), tag, 100000)
            self.assertSees(cluster[1], [(1,)], "SELECT count(*) > 0 FROM rows"
                            f" WHERE tag = '{tag}'")
            time.sleep(0.2)
            self.assertIsNone(writer.poll())
            os.kill(children(writer.pid)[0], signal.SIGKILL)
            said = writer.communicate(timeout=30)[0].split("\n")
            self.assertEqual(writer.returncode, -signal.SIGKILL)
            # It may have had the time to say that the last one failed.
            expected.append(sum(line.isdigit() for line in said))
            self.assertGreater(expected[-1], 0)
            self.writes(cluster.session(2), f"INSERT INTO rows VALUES('x{tag}', 1)")
        for node in cluster.nodes:
            self.assertTrue(
                eventually(
                    lambda node=node: len(marmot.read_plain(node.path(), COUNT)) == 4
                )
            )
            seen = dict(marmot.read_plain(node.path(), COUNT))
            for tag, said in zip("ab", expected):
                self.assertIn(seen[tag], (said, said + 1))
        self.assertSameFiles(cluster)

    def test_it_ends_and_stops_as_the_program(self):
        for text, status in (("exit 7", 7), ("kill -TERM $$", -signal.SIGTERM)):
            process = self.start("sh", "-c", text)
            self.assertEqual(process.wait(30), status)
        process = self.start(
            "sh",
            "-c",
            "trap 'echo hup' HUP; kill -STOP $$; echo on; sleep 3 & wait; exit 3",
        )
        _, status = os.waitpid(process.pid, os.WUNTRACED)
        self.assertTrue(os.WIFSTOPPED(status))
        os.kill(process.pid, signal.SIGCONT)
        self.assertEqual(process.stdout.readline(), "on\n")
        process.send_signal(signal.SIGHUP)
        self.assertEqual(process.stdout.readline(), "hup\n")
        self.assertEqual(process.wait(30), 3)

    def test_the_program_has_what_it_was_given(self):
        """Signals, descriptors and variables; and nobody else its output."""
        look = (
            "grep -E 'Sig(Blk|Ign)' /proc/self/status; ls /proc/self/fd;"
            "env | grep MARMOT_; exec >&- 2>&-; exec sleep 9"
        )
        env = marmot.environment(False, MARMOT_REQUIRE="1")
        direct, _ = marmot.spawn(
            ["sh", "-c", look.replace("sleep 9", "true")],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            env=env,
        ).communicate()
        started = time.monotonic()
        below = self.start("sh", "-c", look, env=env).stdout.read()
        self.assertEqual(below, direct)
        self.assertLess(time.monotonic() - started, 8)

    def test_it_is_the_main_process_of_a_service(self):
        name = f"marmot-notify-{os.getpid()}"
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind("\0" + name)
        manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        manager.settimeout(marmot.DEADLINE)

        def receive():
            text, control, _, _ = manager.recvmsg(100, 200)
            sender = struct.unpack("iii", control[0][2])[0]
            for _, _, fd in control[1:]:
                os.close(struct.unpack("i", fd)[0])
            return text.decode(), sender == process.pid, len(control) - 1

        with marmot.spawn(
            ["sh", "-c", 'LISTEN_PID=$$ WATCHDOG_PID=$$ exec "$@"', "sh"]
            + [marmot.MARMOT, "run", "--", marmot.PYTHON, "-S", "-c", SERVICE],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=marmot.environment(False, NOTIFY_SOCKET="@" + name),
        ) as process:
            self.assertEqual(process.stdout.readline(), b"[True, True]\n")
            self.assertEqual(receive(), (f"MAINPID={process.pid}\nREADY=1", True, 1))
            self.assertEqual(receive(), ("STATUS=worker", False, 0))

    @unittest.skipUnless(shutil.which("musl-gcc"), "needs musl-tools")
    def test_a_dynamic_musl_program_starts(self):
        """Also as the child of a program that does load the library."""
        source = self.writer.with_name("hello.c")
        source.write_text('#include <stdio.h>\nint main() { puts("hello"); }')
        hello = source.with_suffix("")
        subprocess.run(["musl-gcc", "-o", hello, source], check=True)
        script = f"grep -q libmarmot-preload /proc/$$/maps && {hello}"
        for command, preload in ([hello], False), (["sh", "-c", script], True):
            done = marmot.run([marmot.MARMOT, "run", "--", *command], preload)
            self.assertEqual((done.returncode, done.stdout), (0, "hello\n"))
        by_name = {"LD_PRELOAD": marmot.PRELOAD.name, "LD_LIBRARY_PATH": marmot.BUILD}
        done = marmot.run([marmot.MARMOT, "run", "sh", "-c", script], env=by_name)
        self.assertEqual((done.returncode, done.stdout), (0, "hello\n"))

    def container(self, *flags):
        """What runs a program under Docker's rules for system calls."""
        folder = tempfile.TemporaryDirectory(prefix="marmot-run-")
        self.addCleanup(folder.cleanup)
        program = f"{folder.name}/container"
        source = pathlib.Path(__file__).with_name("container.c")
        subprocess.run(["gcc", "-o", program, *flags, source], check=True)
        refused = marmot.run([program, "unshare", "-n", "true"])
        self.assertIn("not permitted", refused.stdout)
        return program

    def test_in_a_container(self):
        """Nodes, too."""
        container = self.container()
        cluster = self.rows_cluster(3)
        for node in cluster.nodes:
            node.stop()
            node.start_command([container, *node.command()]).wait_ready()
        done = marmot.run(
            [container, marmot.MARMOT, "run", "--"]
            + [self.writer, cluster[1].path(), "here", 5]
        )
        self.assertEqual((done.returncode, done.stdout), (0, "0\n1\n2\n3\n4\n"))
        for node in cluster.nodes:
            self.assertSees(node, [("here", 5)], COUNT)

    def test_where_programs_may_not_be_looked_at(self):
        command = [marmot.MARMOT, "run", "--", "echo", "ran"]
        done = marmot.run([self.container("-DALSO=SYS_seccomp"), *command])
        self.assertEqual(done.returncode, 126)
        self.assertRegex(done.stdout, "^marmot: echo: .*LD_PRELOAD instead")

    def test_it_works_without_process_vm_readv(self):
        node = self.rows_cluster(1)[1]
        container = self.container("-DALSO=SYS_process_vm_readv")
        done = marmot.run([container, marmot.MARMOT, "run", "--", self.writer, node.path(), "x", 2])
        self.assertEqual((done.returncode, done.stdout), (0, "0\n1\n"))

    def test_where_there_is_a_supervisor_already(self):
        process = self.start(marmot.MARMOT, "run", "--", "/bin/true")
        said = process.communicate(timeout=30)[0]
        self.assertEqual(process.returncode, 126)
        self.assertRegex(said, "only one is allowed.*LD_PRELOAD")


if __name__ == "__main__":
    unittest.main()
