"""marmot dev runs three hosts and the user's program, and leaves nothing behind."""

import contextlib
import json
import os
import pathlib
import pty
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request

import manual
import marmot
import skips
from case import Case
from ports import consecutive_ports

NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}
SERVER = """
import http.server, sqlite3, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
        db.execute("INSERT INTO t VALUES(1)")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % db.execute("SELECT count(*) FROM t").fetchone())
    def log_message(self, *words):
        pass
server = http.server.HTTPServer(("127.0.0.1", int(sys.argv[2].split("=")[1])), Handler)
print("serving", flush=True)
server.serve_forever()
"""
PROGRAM = "--", marmot.PYTHON, "-c", SERVER, "{db}", "port={port}"
# It ignores {db}, as a program does that has the path in its settings.
OWN_PATH = """
import os, sqlite3, time
try:
    sqlite3.connect("shop.db", timeout=30, isolation_level=None).execute("INSERT INTO t VALUES(1)")
    print("inserted", flush=True)
except sqlite3.Error as error:
    print("refused:", error, flush=True)
time.sleep(600)
"""
# One worker has its own process group, one is a daemon, and both ignore SIGTERM.
WORKERS = """
trap '' TERM
set -m
sh -c 'echo worker $$; exec sleep 600' &
set +m
setsid -f sh -c 'echo worker $$; sleep 600; :'
trap - TERM
echo main $$
exec sleep 600
"""


def get(port, path="/"):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}{path}", timeout=30) as answer:
        return json.load(answer)


class Dev(Case):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.temporary = self.folder / "tmp"
        self.temporary.mkdir()
        self.source = self.folder / "shop.db"
        marmot.make_database(str(self.source), "CREATE TABLE t(a); INSERT INTO t VALUES(0)")
        self.program, self.said = marmot.MARMOT, ""

    def spawn(self, *words, env=(), within=(), **options):
        self.said = ""
        self.dev = marmot.spawn(
            [*within, self.program, "dev", "-dashboard", "0", "-port", consecutive_ports(3), *words],
            env=marmot.environment(False, TMPDIR=self.temporary, **dict(env)),
            **{"stdin": subprocess.PIPE, **options},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.enterContext(self.dev)
        self.addCleanup(self.dev.terminate)
        watchdog = threading.Timer(300, self.dev.terminate)  # It ends a wait for output.
        watchdog.start()
        self.addCleanup(watchdog.cancel)
        return self.dev

    def expect(self, pattern, count=1):
        """Reads until the whole output has `count` matches, and returns them."""
        while len(found := re.findall(pattern, self.said)) < count:
            line = self.dev.stdout.readline()
            self.assertTrue(line, f"no {pattern!r} in:\n{self.said}")
            self.said += line
        return found

    def type(self, line, answer):
        self.said = ""
        print(line, file=self.dev.stdin, flush=True)
        self.expect(answer)

    def processes(self):
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if f"TMPDIR={self.temporary}".encode() in (process / "environ").read_bytes():
                    found.append(process.name)
        return found

    def assertLeavesNothing(self):
        self.assertEqual(list(self.temporary.iterdir()), [])
        self.assertBecomes(self.processes, [])

    def ordinary_user(self):
        """Returns the options of spawn() for a user without privileges."""
        if os.geteuid() != 0:
            self.skipTest("needs root, to become another user")
        for path in self.folder, self.temporary, self.source:
            path.chmod(0o777)
        self.program = shutil.copy(marmot.MARMOT, self.folder)
        for library in marmot.PRELOAD, marmot.PRELOAD.with_name("libmarmot.so"):
            shutil.copy(library, self.folder)
        return NOBODY

    def without_namespaces(self):
        """Returns a command that runs a program under Docker's rules for system calls."""
        program = self.folder / "container"
        source = marmot.ROOT / "tests/e2e/interception/container.c"
        subprocess.run(["gcc", "-o", program, source], check=True)
        return [program]

    def need_namespaces(self):
        if skips.no_user_namespaces():
            self.skipTest("users may not create namespaces")

    def own_files(self):
        return {path.name: path.read_bytes() for path in self.folder.glob("shop.db*")}

    def close_input(self):
        print(file=self.dev.stdin)  # Without any input, only a signal ends the run.
        self.dev.stdin.close()

    def quit(self):
        self.close_input()
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()

    def test_an_ordinary_user_has_a_replicated_write(self):
        self.spawn(**self.ordinary_user())
        self.type("sql a CREATE TABLE t(a); INSERT INTO t VALUES('x')\nsql b SELECT * FROM t", "\nx\n")
        self.quit()

    def test_a_program_and_the_dashboard_survive_each_host(self):
        original = self.source.read_bytes()
        self.spawn(self.source, *PROGRAM)
        self.expect(r"\| serving", 3)
        ports = dict(self.expect(r"([abc])  http://localhost:(\d+)"))
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")
        rows = 1
        for host, other in "ab", "bc", "ca":
            self.type(f"kill {host}", r"[abc] and [abc] continue\.")
            self.assertRaises(OSError, get, ports[host])
            self.assertEqual(get(ports[other]), rows + 1)
            self.assertNotEqual(get(dashboard, "/info")["id"], "abc".index(host) + 1)
            self.type(f"start {host}", "Healthy. The three copies are identical.")
            self.expect(rf"{host}\| serving")
            self.assertEqual(get(ports[host]), rows := rows + 2)
        self.dev.send_signal(signal.SIGINT)
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()
        self.assertEqual(self.source.read_bytes(), original)

    def test_a_singleton_moves_when_its_host_is_killed(self):
        self.spawn("-singleton", self.source, *PROGRAM)
        [first] = self.expect(r"([abc])\| serving")
        ports = dict(self.expect(r"([abc])  http://localhost:(\d+)"))
        self.assertEqual(get(ports[first]), 2)
        self.type(f"kill {first}", r"\| serving")
        [second] = self.expect(r"([abc])\| serving")
        self.assertEqual(get(ports[second]), 3)
        self.assertRaises(OSError, get, ports[first])
        self.quit()

    def test_a_copy_of_a_directory_moves_with_the_singleton(self):
        (self.folder / "uploads").mkdir()
        (self.folder / "uploads/x").write_text("1")
        script = "cd {dir}/uploads; printf 1 >>x; echo found $(cat x); exec sleep 600"
        flags = "-singleton", "-files", self.folder / "uploads"
        self.spawn(*flags, self.source, "--", "sh", "-c", script)
        self.expect(r"a\| found 11\n")
        self.type("stop a", r"[bc]\| found 111\n")
        self.quit()
        self.assertEqual([p.read_text() for p in self.folder.glob("uploads/*")], ["1"])

    def test_the_example_of_the_manual(self):
        [command] = manual.blocks("console")["TRY-IT.md#try-your-application"]
        (self.folder / "app.py").write_text("import sys; print(*sys.argv[1:])")
        self.spawn(*command.split()[2:], cwd=self.folder)
        self.expect(r"([abc])\| --db \S+/\1/data/shop.db --port \d+\n", 3)

    def test_a_failed_command_from_a_pipe_sets_the_exit_status(self):
        for line, message in (
            ("reboot a", "no such command"),
            ("kill d", "usage: kill HOST"),
            ("sql a SELECT * FROM missing", "no such table"),
            ("sql a BEGIN", "rolled back"),
            ("stop a\nsql a SELECT 1", "a is not running"),
        ):
            with self.subTest(line):
                said = self.spawn().communicate(f"{line}\nstatus\n")[0]
                self.assertRegex(said, f"(?s){message}.*nodes: [23] of 3")
                self.assertEqual(self.dev.returncode, 1)

    def test_a_terminal_gets_a_prompt_and_may_make_mistakes(self):
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.spawn("--", "sh", "-c", "exit 3", stdin=terminal)
        os.close(terminal)
        self.expect("has exited with status 3", 3)
        os.write(keyboard, b"reboot\nhelp\nquit\n")
        self.assertRegex(self.said + self.dev.stdout.read(), r"(?s)> .*no such command.*kill +HOST")
        self.assertEqual(self.dev.wait(), 0)

    def test_without_input_it_runs_until_a_signal(self):
        archive = self.folder / "archive"
        archive.mkdir()
        self.spawn(self.source, stdin=subprocess.DEVNULL, env={"MARMOT_ARCHIVE": archive})
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")
        time.sleep(0.5)
        self.assertFalse(get(dashboard, "/status").get("archive"))
        self.dev.terminate()
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()

    def test_a_program_requires_a_node_unless_the_user_says_otherwise(self):
        for env, expected in ({}, "1"), ({"MARMOT_REQUIRE": 0}, "0"):
            self.spawn("--", "sh", "-c", "echo has $MARMOT_REQUIRE", env=env)
            self.assertEqual(self.expect(r"\| has ?(.*)", 3), [expected] * 3)
            self.quit()

    def rehearse_own_path(self, **options):
        self.need_namespaces()
        before = self.own_files()
        self.spawn("shop.db", "--", marmot.PYTHON, "-c", OWN_PATH, cwd=self.folder, **options)
        self.assertEqual(self.expect(r"\| (inserted|refused.*)", 3), ["inserted"] * 3)
        self.type("kill a", "b and c continue")
        self.type("start a", r"a\| inserted")
        self.type("sql b SELECT 'sum', sum(a) FROM t", r"sum\|\d")
        self.assertIn("sum|4\n", self.said)
        self.quit()
        self.assertEqual(self.own_files(), before)

    def test_a_program_that_opens_the_original_path_gets_its_hosts_copy(self):
        self.rehearse_own_path(env={"MARMOT_REQUIRE": 0})

    def test_the_original_path_is_redirected_for_an_ordinary_user(self):
        self.rehearse_own_path(**self.ordinary_user())

    def test_a_program_cannot_delete_or_replace_the_original_or_its_wal(self):
        self.need_namespaces()
        crash = "import os, sqlite3, sys; db = sqlite3.connect(sys.argv[1])\n"
        crash += "db.executescript('INSERT INTO t VALUES(7)'); os._exit(0)"
        marmot.run([marmot.PYTHON, "-c", crash, self.source])
        before = self.own_files()
        script = "rm -f shop.db*; echo >new$$; mv new$$ shop.db; echo >shop.db; echo tried"
        self.spawn("shop.db", "--", "sh", "-c", script, cwd=self.folder)
        self.expect(r"\| tried", 3)
        self.quit()
        for name in "shop.db", "shop.db-wal":
            self.assertEqual(self.own_files()[name], before[name])

    def test_without_namespaces_the_original_is_refused(self):
        before = self.own_files()
        program = "--", marmot.PYTHON, "-c", OWN_PATH
        self.spawn("shop.db", *program, cwd=self.folder, within=self.without_namespaces())
        self.assertEqual(self.expect(r"\| (inserted|refused)", 3), ["refused"] * 3)
        self.assertRegex(self.said, "cannot be redirected.*Pass {db}")
        self.quit()
        self.assertEqual(self.own_files(), before)

    def test_without_namespaces_nothing_starts_if_the_original_would_be_exposed(self):
        node = self.rows_cluster(1)[1]
        command = [*self.without_namespaces(), marmot.MARMOT, "dev", "-dashboard", "0"]
        for source, require, advice in (
            (self.source, 0, "Unset that variable"),
            (node.path(), None, "marmot backup"),
        ):
            env = {"TMPDIR": self.temporary, "MARMOT_REQUIRE": require}
            done = marmot.run([*command, source, "--", "true"], env=env)
            self.assertRegex(done.stdout, f"the program could change {source}.*{advice}")
            self.assertEqual(done.returncode, 1)
            self.assertLeavesNothing()

    def start_workers(self):
        """Returns each host's main process, and all processes of its program."""
        self.spawn("--", "bash", "-c", WORKERS)
        found = self.expect(r"([abc])\| (main|worker) (\d+)\n", 9)
        self.addCleanup(self.kill_leftovers)
        mains = {host: int(pid) for host, role, pid in found if role == "main"}
        return mains, {host: {pid for h, _, pid in found if h == host} for host in "abc"}

    def kill_leftovers(self):
        for pid in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)

    def test_daemons_end_with_their_host_or_program(self):
        mains, pids = self.start_workers()
        self.type("kill a", "b and c continue")
        self.assertEqual(pids["a"] & set(self.processes()), set())
        self.assertLessEqual(pids["b"] | pids["c"], set(self.processes()))
        self.type("stop b", "c has no majority")
        self.assertEqual(pids["b"] & set(self.processes()), set())
        os.kill(mains["c"], signal.SIGKILL)
        self.expect("The program of c has exited with status 137")
        self.assertEqual(pids["c"] & set(self.processes()), set())

    def test_daemons_are_gone_when_the_command_exits(self):
        for end in self.close_input, lambda: self.dev.send_signal(signal.SIGINT):
            self.start_workers()
            end()
            self.assertEqual(self.dev.wait(), 0)
            self.assertEqual(self.processes(), [])

    def test_hosts_and_daemons_die_with_the_command(self):
        self.start_workers()
        self.dev.kill()
        self.assertBecomes(self.processes, [])

    def test_another_user_cannot_use_the_dashboard(self):
        if os.geteuid() != 0:
            self.skipTest("needs root, to become another user")
        self.spawn(self.source)
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")
        command = ["curl", "-sf", "--noproxy", "*", f"http://127.0.0.1:{dashboard}/status"]
        for user, allowed in ({}, True), (NOBODY, False):
            done = subprocess.run(command, capture_output=True, check=False, **user)
            self.assertEqual(done.returncode == 0, allowed)

    def test_the_dashboard_calls_the_hosts_a_b_and_c(self):
        self.spawn(self.source)
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")
        rows = get(dashboard, "/status?rows=1")["rows"]
        self.assertEqual([(row["host"], row["link"][1]) for row in rows], [(name, "good") for name in "abc"])

    def test_bad_arguments_are_explained(self):
        (self.folder / "notes").write_text("no database")
        busy = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for words, message in (
            ([self.folder / "typo.db"], "typo.db"),
            ([self.folder / "notes"], "notes"),
            ([self.source, "python3"], "Put -- before a program"),
            (["-singleton"], "needs a program"),
            (["-dashboard", busy], f"cannot use port {busy}.*-dashboard"),
        ):
            with self.subTest(words):
                done = marmot.run([marmot.MARMOT, "dev", *words], env={"TMPDIR": self.temporary})
                self.assertIn(done.returncode, (1, 2))
                self.assertRegex(done.stdout, message)
                self.assertLeavesNothing()
