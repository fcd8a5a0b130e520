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
from case import Case
from marmot import eventually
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

    def spawn(self, *words, env=(), **options):
        self.dev = marmot.spawn(
            [self.program, "dev", "-dashboard", "0", "-port", consecutive_ports(3), *words],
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

    def test_an_ordinary_user_has_a_replicated_write(self):
        if os.geteuid() != 0:
            self.skipTest("needs root, to become another user")
        for path in self.folder, self.temporary:
            path.chmod(0o777)
        self.program = shutil.copy(marmot.MARMOT, self.folder)
        shutil.copy(marmot.PRELOAD.with_name("libmarmot.so"), self.folder)
        self.spawn(**NOBODY)
        self.type("sql a CREATE TABLE t(a); INSERT INTO t VALUES('x')\nsql b SELECT * FROM t", "\nx\n")
        self.dev.stdin.close()
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()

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
        self.dev.stdin.close()
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()

    def test_a_copy_of_a_directory_moves_with_the_singleton(self):
        (self.folder / "uploads").mkdir()
        (self.folder / "uploads/x").write_text("1")
        script = "cd {dir}/uploads; printf 1 >>x; echo found $(cat x); exec sleep 600"
        flags = "-singleton", "-files", self.folder / "uploads"
        self.spawn(*flags, self.source, "--", "sh", "-c", script)
        self.expect(r"a\| found 11\n")
        self.type("stop a", r"[bc]\| found 111\n")
        self.dev.stdin.close()
        self.assertEqual(self.dev.wait(), 0)
        self.assertLeavesNothing()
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

    def test_the_hosts_die_with_the_command(self):
        self.spawn(self.source, *PROGRAM)
        self.expect(r"\| serving", 3)
        self.dev.kill()
        self.assertTrue(eventually(lambda: not self.processes()), self.processes())

    def test_another_user_cannot_use_the_dashboard(self):
        if os.geteuid() != 0:
            self.skipTest("needs root, to become another user")
        self.spawn(self.source)
        [dashboard] = self.expect(r"Dashboard: http://localhost:(\d+)")
        command = ["curl", "-sf", "--noproxy", "*", f"http://127.0.0.1:{dashboard}/status"]
        for user, allowed in ({}, True), (NOBODY, False):
            done = subprocess.run(command, capture_output=True, check=False, **user)
            self.assertEqual(done.returncode == 0, allowed)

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
