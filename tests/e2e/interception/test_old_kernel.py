"""Kernels that cannot stop system calls for marmot run. tests/kernels boots real ones."""

import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import tempfile
import unittest

import marmot
from case import Case
from marmot import eventually
from mirrored_files import start_node
from ports import free_port
from singleton import Supervisor, descendants, role, send

OLD = [marmot.PYTHON, "-S", marmot.ROOT / "tests/lib/old_kernel.py"]
REMEDY = "needs Linux 5.19"
TAGS = "SELECT tag FROM rows"
# Executes its arguments. The macros give it the marks by which Marmot recognizes
# a compiled-in SQLite, and one that is written in Go.
SOURCE = r"""
#include <unistd.h>
#ifdef SQLITE
const char *sqlite[] = {"SQLite format 3", "sqlite_sequence(name,seq)"};
#endif
#ifdef GO
__attribute__((section(".go.buildinfo"))) const char modules[] = "modernc.org/libc";
#endif
int main(int argc, char **argv) { return execvp(argv[1], argv + 1); }
"""
PROGRAMS = {
    "static": ["-static", "-DSQLITE"],
    "go": ["-DSQLITE", "-DGO"],
    "musl": ["-Wl,--dynamic-linker=/lib/ld-musl-none.so.1"],
    "launcher": ["-static"],
    "dynamic": ["-DSQLITE"],
}
# Starts `PROGRAM printenv X` through each function of libc, and prints the errors.
STARTS = """
import ctypes, os, subprocess, sys
libc, path = ctypes.CDLL(None, use_errno=True), sys.argv[1].encode()
directory, name = os.path.split(path)
os.environb[b"PATH"] += b":" + directory
os.environ["X"] = "inherited"
words, given = [name, b"printenv", b"X", None], {"X": "given"}
argv = (ctypes.c_char_p * 4)(*words)
envp = (ctypes.c_char_p * 2)(b"X=given", None)
for call in ([libc.execv, path, argv], [libc.execvp, name, argv], [libc.execl, path, *words],
             [libc.execlp, name, *words], [libc.execve, path, argv, envp],
             [libc.execvpe, name, argv, envp], [libc.execle, path, *words, envp],
             [libc.fexecve, os.open(path, os.O_RDONLY), argv, envp]):
    if os.fork() == 0:
        call[0](*call[1:])
        print(os.strerror(ctypes.get_errno()), flush=True)
        os._exit(1)
    os.wait()
for start in (lambda: os.waitpid(os.posix_spawn(path, words[:3], given), 0),
              lambda: os.waitpid(os.posix_spawnp(name, words[:3], given), 0),
              lambda: subprocess.run([path, *words[1:3]], env=given)):
    try:
        start()
    except OSError as error:
        print(error.strerror, flush=True)
"""
# Leaves a file with its node's id, and answers each connection with all such files.
SERVER = """
import os, socket, sys
directory, node, port = sys.argv[1:]
open(f"{directory}/{node}", "w").close()
with socket.create_server(("127.0.0.1", int(port))) as server:
    while True:
        with server.accept()[0] as client:
            files = "".join(sorted(filter(str.isdigit, os.listdir(directory))))
            client.sendall(f"{node} has {files}".encode())
"""


def insert(node, tag):
    return ["sqlite3", "-cmd", ".timeout 30000", node.path(), f"INSERT INTO rows VALUES('{tag}', 0)"]


def old(*words, **options):
    return marmot.run([*OLD, marmot.MARMOT, *words], **options)


class OldKernel(Case):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="marmot-old-")
        cls.addClassCleanup(directory.cleanup)
        cls.programs = pathlib.Path(directory.name)
        for name, flags in PROGRAMS.items():
            command = ["gcc", *flags, "-o", cls.programs / name, "-xc", "-"]
            subprocess.run(command, input=SOURCE, text=True, check=True)

    def supervise(self, node, *command, launcher=(*OLD, marmot.MARMOT), **options):
        supervisor = Supervisor(node, *command, launcher=launcher, **options)
        self.addCleanup(supervisor.kill)
        return supervisor

    def test_programs_that_can_load_the_library_are_replicated(self):
        one, two = self.rows_cluster(2).nodes
        starters = {
            "direct": [],
            "script": ["sh", "-c", '"$@"; exit $?', "sh"],
            "cleared": ["env", "-i"],
            "replaced": ["env", "LD_PRELOAD=libm.so.6"],
            "launcher": [self.programs / "launcher"],
            "launcher in a script": ["sh", "-c", 'exec "$@"', "sh", self.programs / "launcher"],
        }
        for tag, starter in starters.items():
            done = old("run", "--", *starter, *insert(one, tag))
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertEqual("are not checked" in done.stdout, "launcher" in tag, done.stdout)
        self.assertSees(two, [(tag,) for tag in starters], TAGS)
        status = [marmot.MARMOT, "status", "-pane", f"localhost:{one.pane}"]
        self.assertIn("main", old("run", "--", "env", *status).stdout)
        self.assertEqual(old("run", "--", "sh", "-c", "exit 7").returncode, 7)
        self.assertEqual(old("run", "--", "no-such-program").returncode, 127)

    def test_nothing_waits_for_a_signal_that_the_kernel_has_denied(self):
        node = self.rows_cluster(1)[1]
        denied = [*OLD, "--no-signals", marmot.MARMOT]
        for words in ["run"], ["run", "-singleton", node.path()], ["doctor", "-run"]:
            with self.subTest(words):
                done = marmot.run([*denied, *words, "--", *insert(node, words[-1][-3:])])
                self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_container_warns_when_it_cannot_pass_a_signal(self):
        container = ["unshare", "--map-root-user", "--pid", "--fork", "--kill-child", "--mount-proc"]
        program = ["sh", "-c", "echo started; read line; exit 7"]
        command = [*container, *OLD, "--no-signals", marmot.MARMOT, "run", "--", *program]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, text=True, env=marmot.environment(False), **pipes) as running:
            self.assertEqual(running.stdout.readline(), "started\n")
            send([descendants(running.pid)[0]], signal.SIGTERM)
            self.assertTrue(select.select([running.stdout], [], [], marmot.DEADLINE)[0])
            self.assertIn("cannot pass a stop signal", running.stdout.readline())
            self.assertEqual(running.communicate(timeout=marmot.DEADLINE)[0], "")
        self.assertEqual(running.returncode, 7)

    def test_other_programs_are_refused_also_in_a_script(self):
        script = self.programs / "script"
        script.write_text(f"#! {self.programs}/static echo\n")
        script.chmod(0o755)
        reasons = {"static": "statically", "script": "statically", "go": "pure Go", "musl": "musl"}
        if (marmot.BUILD / "by-libc").exists():
            del reasons["musl"]
        for name, reason in reasons.items():
            for starter in [], ["sh", "-c", '"$@"; exit $?', "sh"], ["env", "-i", "env"]:
                with self.subTest(name=name, starter=starter):
                    done = old("run", "--", *starter, self.programs / name, "echo", "STARTED")
                    self.assertEqual(done.returncode, 126, done.stdout)
                    self.assertRegex(done.stdout, f"cannot run .*/{name}: .*{reason}.*{REMEDY}")
                    self.assertNotIn("STARTED", done.stdout)

    def test_every_way_to_start_a_program_is_checked(self):
        def lines(name, kernel):
            command = [marmot.PYTHON, "-S", "-c", STARTS, self.programs / name]
            said = marmot.run([*kernel, marmot.MARMOT, "run", "--", *command]).stdout
            return [line for line in said.splitlines() if not line.startswith("marmot:")]

        self.assertEqual(lines("static", OLD), ["Operation not permitted"] * 11)
        self.assertEqual(lines("dynamic", OLD), ["inherited"] * 4 + ["given"] * 7)
        self.assertEqual(lines("static", []), ["inherited"] * 4 + ["given"] * 7)

    def test_the_reason_for_a_refused_write_is_printed(self):
        node = self.rows_cluster(1)[1]
        done = old("run", "--", "cp", "/etc/passwd", node.path())
        self.assertRegex(done.stdout, r"marmot: .*main\.db.*marmot restore")
        clears = "import os, sqlite3, sys; os.environ.clear(); sqlite3.connect(sys.argv[1])"
        command = [marmot.PYTHON, "-S", "-c", clears, node.folder / "unmanaged.db"]
        done = old("run", "--", *command, env={"MARMOT_REQUIRE": 1})
        self.assertRegex(done.stdout, r"marmot: .*unmanaged\.db")

    def test_only_the_program_keeps_its_output_open(self):
        reader, writer = os.pipe()
        code = f"import os; os.close({writer}); os.read(0, 1)"
        command = [*OLD, marmot.MARMOT, "run", "--", marmot.PYTHON, "-S", "-c", code]
        with marmot.spawn(command, stdin=subprocess.PIPE, pass_fds=[writer]):
            os.close(writer)
            waited = subprocess.run(["cat"], stdin=reader, timeout=marmot.DEADLINE, check=False)
            self.assertEqual(waited.returncode, 0)
        os.close(reader)

    def test_doctor_names_the_programs_that_need_a_newer_kernel(self):
        node = self.rows_cluster(1)[1]
        doctor = ["doctor", "-pane", f"localhost:{node.pane}"]
        self.assertEqual(old(*doctor, "sqlite3").returncode, 0)
        for program in self.programs / "static", self.programs / "go":
            self.assertEqual(marmot.run([marmot.MARMOT, *doctor, program]).returncode, 0)
            for words in [program], ["-run", program], ["-run", "env", program]:
                done = old(*doctor, *words)
                self.assertEqual(done.returncode, 1, done.stdout)
                self.assertRegex(done.stdout, f"(?s)not replicated .*{REMEDY}")

    def test_doctor_reports_the_commits_and_files_of_a_run(self):
        node = self.rows_cluster(1)[1]
        script = 'cd "$0"; echo >opened; echo | tee -a stream >x.tmp; mv x.tmp renamed; "$@"'
        command = ["sh", "-c", script, node.folder, *insert(node, "doctor")]
        done = old("doctor", "-pane", f"localhost:{node.pane}", "-json", "-run", *command)
        report = json.loads(done.stdout)
        self.assertEqual(report["verdict"], "works")
        self.assertEqual(report["databases"][node.path()]["commits"], 1)
        names = sorted(map(os.path.basename, report["files"]))
        self.assertEqual(names, ["opened", "renamed", "stream"])

    def test_a_standby_says_that_it_cannot_run_the_program(self):
        one, two = self.rows_cluster(2).nodes
        command = self.programs / "static", "sleep", 600
        active = self.supervise(one, *command, launcher=[marmot.MARMOT])
        self.assertBecomes(lambda: role(one)["code"], 200)
        self.supervise(two, *command)
        self.assertBecomes(lambda: REMEDY in str(role(one)), True)
        self.assertEqual(role(one)["standbys"], 0)
        done = marmot.run([marmot.MARMOT, "switchover", "-pane", f"localhost:{one.pane}", "main", 2])
        self.assertIn(REMEDY, done.stdout)
        self.assertNotIn("stopping the program", active.log())

    def test_a_singleton_moves_with_its_files_and_its_port(self):
        cluster = self.cluster(2, databases=(), start=False)
        ports = {start_node(node): free_port() for node in cluster.nodes}

        def answer(node):
            with socket.create_connection(("127.0.0.1", ports[node]), marmot.DEADLINE) as client:
                return client.recv(100).decode()

        for node, options in zip(cluster.nodes, ([], ["--container"]), strict=True):
            directory, port = node.wait_ready().folder / "files", free_port()
            supervisor = self.supervise(
                node,
                *(marmot.PYTHON, "-S", "-c", SERVER, directory, node.id, port),
                launcher=[*OLD, *options, marmot.MARMOT],
                database=node.folder / "db/app.db",
                flags=["-files", directory, "-forward", f"{ports[node]}:{port}"],
            )
            started = eventually(lambda s=supervisor: re.search("active,|standby,", s.log()))
            self.assertTrue(started, supervisor.log())
            self.assertEqual(answer(node), "1 has 1")
        self.assertBecomes(lambda: role(cluster[1], "app.db").get("standbys"), 1)
        pane = f"localhost:{cluster[1].pane}"
        done = marmot.run([marmot.MARMOT, "switchover", "-pane", pane, "app.db"])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual([answer(node) for node in cluster.nodes], ["2 has 12"] * 2)

    def test_no_process_outlives_a_killed_singleton(self):
        node = self.rows_cluster(1)[1]
        supervisor = self.supervise(node, "sh", "-c", "(setsid sleep 600 & echo child $!); sleep 600")
        child = eventually(lambda: re.search(r"child (\d+)", supervisor.log()))[1]
        self.addCleanup(send, supervisor.pids(), 9)
        supervisor.process.kill()
        self.assertBecomes(lambda: os.path.exists(f"/proc/{child}"), False)

    def test_a_node_runs_its_application(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), "CREATE TABLE rows(tag, n)")
        application = f"sqlite3 -cmd '.timeout 30000' {node.path()} 'INSERT INTO rows VALUES(1, 0)'"
        node.start_command([*OLD, *node.command("-exec", application)])
        self.assertEqual(node.wait_exit(), 0, node.log())
        self.assertSees(node, [(1,)], TAGS)

    def test_a_node_starts_if_its_unit_allows_no_newer_call(self):
        unit = (marmot.ROOT / "debian/marmot.service").read_text()
        error = re.search(r"^SystemCallErrorNumber=(\w+)", unit, re.MULTILINE)[1]
        node = self.cluster(1, start=False)[1]
        node.start_command([*OLD, "--error", error, *node.command()]).wait_ready()


if __name__ == "__main__":
    unittest.main()
