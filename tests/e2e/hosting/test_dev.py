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
# It commits in a loop, and prints each change between success and failure.
WRITER = """
import os, sqlite3, sys, time
print("pid", os.getpid(), flush=True)
db, before = sqlite3.connect(sys.argv[1], timeout=1, isolation_level=None), None
while True:
    try:
        db.execute("INSERT INTO t VALUES(0)")
        now = "writes"
    except sqlite3.Error:
        now = "fails"
    if now != before:
        print(before := now, flush=True)
    time.sleep(0.2)
"""


def get(port, path="/"):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}{path}", timeout=30) as answer:
        return json.load(answer)


class DevCase(Case):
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


class Dev(DevCase):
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
            ("sql a/../x.db SELECT 1", "usage: sql HOST"),
            ("pause a\nsql a SELECT 1", "a is paused"),
            ("stop a\nsql a SELECT 1", "a is not running"),
        ):
            with self.subTest(line):
                said = self.spawn().communicate(f"{line}\nstatus\n")[0]
                self.assertRegex(said, f"(?s){message}.*nodes: [23] of 3")
                self.assertEqual(self.dev.returncode, 1)

    def test_a_terminal_gets_a_prompt_and_may_make_mistakes(self):
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        os.write(keyboard, b"\n")  # After any input, the run outlasts its programs.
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
            self.assertEqual(self.dev.wait(), 0)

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
        self.assertEqual(self.dev.wait(), 0)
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
            (["-test"], "needs a program"),
            (["-test", "-singleton", "--", "true"], "Omit -singleton"),
            (["-send", "kill", "a"], "one command in quotes"),
            (["-send", "kill a"], r"needs \$MARMOT_DEV"),
            ([self.folder, "--", "true"], "because TMPDIR is in there"),
            (["-dashboard", busy], f"cannot use port {busy}.*-dashboard"),
        ):
            with self.subTest(words):
                done = marmot.run([marmot.MARMOT, "dev", *words], env={"TMPDIR": self.temporary})
                self.assertIn(done.returncode, (1, 2))
                self.assertRegex(done.stdout, message)
                self.assertLeavesNothing()


class Faults(DevCase):
    def start_writers(self, **options):
        self.spawn(self.source, "--", marmot.PYTHON, "-c", WRITER, "{db}", **options)
        self.expect(r"(?s)(?=.*a\| writes)(?=.*b\| writes)(?=.*c\| writes)^")
        return dict(self.expect(r"([abc])\| pid (\d+)", 3))

    def count(self, host, value):
        self.type(f"sql {host} SELECT 'count', count(*) FROM t WHERE a = {value}", r"count\|\d")
        return int(self.expect(r"count\|(\d+)")[0])

    def insert(self, host, value):
        self.type(f"sql {host} INSERT INTO t VALUES({value}); SELECT 'inserted'", "inserted\n|marmot: ")
        self.assertIn("\ninserted\n", self.said)

    def reaches(self, host):
        self.type(f"status {host}", r"nodes: \d of 3")
        return int(self.expect(r"nodes: (\d) of 3")[0])

    def test_an_ordinary_user_cuts_off_each_host_in_turn(self):
        self.spawn(self.source, **self.ordinary_user())
        for value, (host, other) in enumerate(("ab", "bc", "ca"), 1):
            self.type(f"cut {host}", r"[abc] and [abc] continue\.")
            self.assertBecomes(lambda both=(host, other): [*map(self.reaches, both)], [1, 2])
            self.insert(other, value)
            self.assertEqual((self.count(host, value), self.count(other, value)), (0, 1))
            self.type(f"start {host}", "The three copies are identical")
            self.assertEqual(self.count(host, value), 1)
        self.quit()

    def test_a_program_outlives_its_node(self):
        pids = self.start_writers()
        self.type("kill-node a", r"a\| fails")
        self.type("start a", r"a\| writes")
        self.assertNotIn("| pid", self.said)
        self.type("kill-node a", "b and c continue")
        self.type("kill a", "b and c continue")
        self.assertNotIn(pids["a"], self.processes())
        self.quit()

    def test_a_paused_host_stands_still_and_resumes(self):
        pids = self.start_writers()
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")

        def is_stopped(host):
            return "State:\tT" in pathlib.Path(f"/proc/{pids[host]}/status").read_text()

        self.type("pause a", "b and c continue")
        self.assertBecomes(lambda: [is_stopped(host) for host in "abc"], [True, False, False])
        self.assertBecomes(lambda: self.reaches(""), 2)
        self.insert("b", 1)
        self.assertEqual(get(dashboard, "/info")["id"], 2)
        self.type("start a", "The three copies are identical")
        self.assertFalse(is_stopped("a"))
        self.assertEqual(self.count("a", 1), 1)
        self.type("pause b", "a and c continue")
        self.quit()


class Suites(DevCase):
    def run_suite(self, *words, **options):
        """Returns the exit status. The program finds marmot in its PATH."""
        path = f"{pathlib.Path(self.program).parent}:{os.environ['PATH']}"
        env = {"PATH": path, "PYTHONPATH": marmot.MODULES}
        self.spawn(*words, env=env, cwd=self.folder, **options)
        self.said = self.dev.stdout.read()
        self.dev.wait()
        self.assertLeavesNothing()
        return self.dev.returncode

    def test_without_commands_the_run_ends_with_its_programs(self):
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        script = "echo last words; case {dir} in */b/data) sleep 1; exit 3;; esac"
        for stdin in subprocess.DEVNULL, subprocess.PIPE, terminal:
            self.assertEqual(self.run_suite("--", "sh", "-c", script, stdin=stdin), 3)
            self.assertEqual(self.said.count("| last words"), 3)

    def test_the_output_of_a_host_cannot_control_the_terminal(self):
        self.assertEqual(self.run_suite("--", "printf", r"\033[2J"), 0)
        self.assertIn("a| \\x1b[2J\n", self.said)

    def test_a_suite_runs_once_and_its_status_is_returned(self):
        for script, status in ("true", 0), ("exit 7", 7), ("kill -9 $$", 137):
            self.assertEqual(self.run_suite("-test", "--", "sh", "-c", f"echo ran; {script}"), status)
            self.assertEqual(re.findall(".*ran\n", self.said), ["ran\n"])
        self.assertEqual(self.run_suite("-test", "--", "no-such-program"), 127)

    def test_an_interrupted_suite_has_not_passed(self):
        self.spawn("-test", "--", "sh", "-c", "echo ran; sleep 600")
        self.expect("ran\n")
        self.dev.send_signal(signal.SIGINT)
        self.assertEqual(self.dev.wait(), 130)
        self.assertLeavesNothing()

    def test_an_interrupted_suite_can_use_the_nodes_for_its_teardown(self):
        teardown = f"sleep 0.3; {marmot.MARMOT} dev -send 'sql a SELECT 41 + 1'; exit 0"
        script = f'trap "{teardown}" INT; echo ran; while :; do sleep 0.1; done'
        self.spawn("-test", "--", "sh", "-c", script)
        self.expect("ran\n")
        self.dev.send_signal(signal.SIGINT)
        self.expect("42\n")
        self.assertEqual(self.dev.wait(), 130)
        self.assertLeavesNothing()

    def test_a_script_gets_the_output_and_the_status_of_its_commands(self):
        script = """
            say() { echo "$1: [$(marmot dev -send "$1" 2>errors; echo $?)] [$(cat errors)]"; }
            say 'kill a'; say 'sql a SELECT 1'; say 'start a'; say 'sql a SELECT 42'; say quit
            MARMOT_DEV=$PWD say status
        """
        self.assertEqual(self.run_suite("-test", self.source, "--", "sh", "-c", script), 0)
        for expected in (
            r"kill a: \[(Waiting.*\n)*b and c continue.\n0\] \[\]",
            r"SELECT 1: \[1\] \[marmot: a is not running",
            r"start a: \[(Waiting.*\n)*Healthy.*\n0\] \[\]",
            r"SELECT 42: \[42\n0\] \[\]",
            r"quit: \[1\] \[marmot: only the prompt",
            r"status: \[1\] \[marmot: no marmot dev is running",
        ):
            self.assertRegex(self.said, expected)

    def make_tenants(self):
        tenants = self.folder / "tenants"
        (tenants / "eu west").mkdir(parents=True)
        (tenants / "notes.txt").write_text("no database")
        for number, name in enumerate(("acme.db", "zeta", "eu west/x.sqlite"), 1):
            marmot.make_database(str(tenants / name), f"CREATE TABLE t(a); INSERT INTO t VALUES({number})")
        return lambda: {path: path.read_bytes() for path in tenants.rglob("*") if path.is_file()}

    def test_a_directory_of_databases_is_copied_and_redirected(self):
        self.need_namespaces()
        files = self.make_tenants()
        before = files()
        script = """
            sqlite3 -cmd '.timeout 30000' tenants/zeta 'UPDATE t SET a = 20'
            sqlite3 -cmd '.timeout 30000' tenants/new.db 'CREATE TABLE t(a); INSERT INTO t VALUES(4)'
            marmot dev -send 'start a'
            for at in b c/zeta a/new.db; do marmot dev -send "sql $at SELECT a FROM t"; done
            sqlite3 "$MARMOT_DEV/c/data/eu west/x.sqlite" 'SELECT a FROM t'
        """
        self.assertEqual(self.run_suite("-test", "tenants/", "--", "sh", "-ec", script), 0, self.said)
        self.assertRegex(self.said, r"(?s)copy of 3 databases.*identical.\n1\n20\n4\n3\n$")
        self.assertEqual(files(), before)

    def test_a_mirrored_directory_has_each_database_once(self):
        self.make_tenants()
        script = "cd {dir}; echo found $(cat notes.txt) $(find $MARMOT_DEV -name '*before*'); exec sleep 600"
        self.spawn("-singleton", "-files", "tenants", "tenants", "--", "sh", "-c", script, cwd=self.folder)
        self.assertEqual(self.expect(r"\| found (.*)"), ["no database"])
        self.quit()

    def test_without_namespaces_the_originals_of_a_directory_are_refused(self):
        files = self.make_tenants()
        before = files()
        program = "--", "sqlite3", "tenants/zeta", "DELETE FROM t"
        self.assertNotEqual(self.run_suite("-test", "tenants", *program, within=self.without_namespaces()), 0)
        self.assertIn("cannot be redirected", self.said)
        self.assertEqual(files(), before)

    def run_example(self, edit):
        [source] = manual.blocks("python")["TRY-IT.md#test-your-application"]
        [command] = manual.blocks("console")["TRY-IT.md#test-your-application"]
        (self.folder / "test_shop.py").write_text(edit(source))
        *words, pytest = command.split()[2:]
        return self.run_suite(*words, marmot.PYTHON, "-m", pytest)

    def test_the_example_passes_for_the_application_of_the_manual(self):
        self.assertEqual(self.run_example(str), 0, self.said)
        self.assertRegex(self.said, "(?s)node of a has exited with status 137.*1 passed")

    def test_the_example_fails_for_an_application_that_repeats_without_a_key(self):
        status = self.run_example(lambda source: re.sub(r"if not db\.execute.*", "if True:", source))
        self.assertEqual(status, 1, self.said)
        self.assertIn("assert (2,) == (1,)", self.said)
