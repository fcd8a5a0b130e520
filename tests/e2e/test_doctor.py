"""marmot doctor: will a program be replicated? What it says is held against
what the library does."""

import http.server
import json
import os
import pathlib
import shutil
import stat
import subprocess
import tempfile
import threading
import unittest

import marmot
from case import Case

NOBODY = 65534
OPENS = r"""
#include <stdio.h>
struct sqlite3;
int sqlite3_open(const char *, struct sqlite3 **);
int sqlite3_exec(struct sqlite3 *, const char *, void *, void *, char **);
int main(int argc, char **argv)
{
    struct sqlite3 *db;
    int rv = sqlite3_open(argv[1], &db);
    if (rv == 0)
        rv = sqlite3_exec(db, argc > 2 ? argv[2] : "SELECT 1", 0, 0, 0);
    printf("%d\n", rv);
    return rv != 0;
}
"""
LOADS = r"""
#include <dlfcn.h>
int main(int argc, char **argv)
{
    void *library = dlopen("libsqlite3.so.0", RTLD_NOW), *db;
    int (*open)(const char *, void **) = dlsym(library, "sqlite3_open");
    return open(argv[1], &db);
}
"""


class Doctor(Case):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="marmot-doctor-"))
        self.addCleanup(shutil.rmtree, self.folder)

    def ask(self, *command, pane="localhost:1", env=None):
        """(exit status, document)"""
        done = subprocess.run(
            [marmot.MARMOT, "doctor", "-json", "-pane", pane, *command],
            capture_output=True, text=True, check=False, timeout=60, env={**os.environ, **(env or {})})
        return done.returncode, json.loads(done.stdout)

    def assertSays(self, command, verdict, what, **options):
        status, said = self.ask(*command, **options)
        self.assertEqual(said["verdict"], verdict, said)
        self.assertEqual(status, 0 if verdict == "works" else 1)
        self.assertRegex(" / ".join(f["what"] for f in said["findings"]), what)
        return said

    def assertReached(self, command, reached):
        """Does the library refuse to open what no node manages?"""
        done = subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, check=False, timeout=30,
            env=marmot.environment(True, MARMOT_REQUIRE="1"))
        self.assertEqual(done.returncode != 0, reached, done.stdout)

    def built(self, name, *arguments, text=OPENS):
        source = self.folder / f"{name}.c"
        source.write_text(text)
        program = self.folder / name
        subprocess.run(["gcc", "-o", program, source, *arguments], check=True)
        return str(program)

    def script(self, name, text):
        path = self.folder / name
        path.write_text(text)
        path.chmod(0o755)
        return str(path)

    def test_the_shell_of_sqlite(self):
        said = self.assertSays(["/usr/bin/sqlite3"], "works", "a shared SQLite")
        self.assertEqual(said["program"], "/usr/bin/sqlite3")
        self.assertReached(["/usr/bin/sqlite3", str(self.folder / "a.db"),
                            "CREATE TABLE t(a)"], True)

    def test_python(self):
        self.assertSays(["/usr/bin/python3", "-c", "pass"], "works",
                        "module sqlite3.*a shared SQLite")

    def test_a_program_that_links_the_library(self):
        texts = ('\nconst char *texts[] = {"SQLite format 3", '
                 '"CREATE TABLE sqlite_sequence(name,seq)"};\n')
        shell = self.built("shell", "-lsqlite3", text=OPENS + texts)
        self.assertSays([shell], "works", "a shared SQLite")
        program = self.built("dynamic", "-lsqlite3")
        self.assertSays([program], "works", "a shared SQLite")
        self.assertReached([program, str(self.folder / "b.db")], True)

    def test_a_program_that_loads_the_library_itself(self):
        program = self.built("loads", text=LOADS)
        self.assertSays([program], "works", "loads a shared SQLite")
        self.assertReached([program, str(self.folder / "l.db")], True)

    def test_java(self):
        java = self.folder / "java"
        shutil.copy("/bin/true", java)
        self.assertSays([str(java)], "cannot tell", "modules that it loads")

    def test_sqlite_compiled_in(self):
        program = self.built("inside", "-Wl,-Bstatic", "-lsqlite3",
                             "-Wl,-Bdynamic", "-lm", "-lpthread", "-ldl", "-lz")
        self.assertSays([program], "works", "compiled in / gets Marmot's VFS")
        self.assertSays([program], "works", "lacks Marmot's VFS, because MARMOT_FIND_SQLITE is off",
                        env={"MARMOT_FIND_SQLITE": "off"})
        self.assertReached([program, str(self.folder / "c.db"),
                            "CREATE TABLE t(a)"], True)

    def test_a_sqlite_that_is_not_recognized(self):
        texts = ('const char *texts[] = {"SQLite format 3", "CREATE TABLE sqlite_sequence(name,seq)"};'
                 'int main(void) { return texts[0] == 0; }')
        said = self.assertSays([self.built("odd", text=texts)], "works", "because its SQLite was not recognized")
        self.assertEqual((said["supported"], said["needs_run"]), (True, False))

    def test_an_old_shared_sqlite(self):
        old = f"-Wl,--disable-new-dtags,-rpath,{marmot.ROOT}/build/sqlite-3.26.0"
        self.assertSays([self.built("old", "-lsqlite3", old)], "works", "lacks Marmot's VFS.* older than 3.32")

    def test_a_run_names_the_method_and_why_the_vfs_is_missing(self):
        node = self.rows_cluster(1)[1]
        static = "-Wl,-Bstatic", "-lsqlite3", "-Wl,-Bdynamic", "-lm", "-lz"
        own, shared = self.built("own", *static), self.built("shared", "-lsqlite3")
        whole = self.built("whole", "-static", "-Wl,--no-warnings", "-lsqlite3", "-lm", "-lz")
        self.assertSays([whole], "works", "lacks Marmot's VFS, because it is static")
        old = {"LD_LIBRARY_PATH": str(marmot.ROOT / "build/sqlite-3.26.0")}
        for program, env, method, reason in (
            (shared, {}, "vfs", None),
            (own, {}, "vfs", None),
            (own, {"MARMOT_FIND_SQLITE": "off"}, "libc", "MARMOT_FIND_SQLITE is off"),
            (shared, old, "libc", "its shared SQLite is older than 3.32"),
            (whole, {}, "run", "it is static or pure Go, or does not load the library"),
        ):
            with self.subTest(program=program, env=env):
                insert = "PRAGMA busy_timeout=30000; INSERT INTO rows VALUES('a', 1)"
                # The marmot command itself needs a recent SQLite.
                variables = [f"{name}={value}" for name, value in env.items()]
                what = f"because {reason}" if reason else "replicated through Marmot's VFS"
                said = self.assertSays(["-run", "env", *variables, program, str(node.path()), insert], "works", what)
                seen = said["databases"][str(node.path())]
                self.assertEqual((seen["method"], seen["no_vfs_reason"]), (method, reason))

    def test_sqlite_in_go(self):
        """What tells it from others is the name of a module."""
        texts = ('const char *texts[] = {"SQLite format 3", "modernc.org/libc",'
                 '"CREATE TABLE sqlite_sequence(name,seq)"};'
                 'int main(void) { return texts[0] == 0; }')
        said = self.assertSays([self.built("go", text=texts)], "works",
                               "compiled in, in Go.*marmot run.*lacks Marmot's VFS")
        self.assertTrue(said["needs_run"])

    def test_a_program_behind_a_shim(self):
        """As pyenv puts it into PATH."""
        (self.folder / "shims").mkdir()
        (self.folder / "libexec").mkdir()
        shim = self.script("shims/python3", "#!/bin/sh\nexit 1\n")
        self.script("libexec/pyenv", "#!/bin/sh\necho /usr/bin/$2\n")
        said = self.assertSays([shim], "works", "stands for /usr/bin/python3")
        self.assertEqual(said["program"], "/usr/bin/python3")

    def test_a_static_program(self):
        program = self.built("static", "-static",
                             text="int main(void) { return 0; }")
        said = self.assertSays([program], "cannot tell", "is static: marmot run")
        self.assertTrue(said["needs_run"])

    def test_a_set_user_id_program(self):
        if os.getuid() != 0:
            self.skipTest("needs root to give a file away")
        program = self.folder / "setuid"
        shutil.copy("/usr/bin/sqlite3", program)
        os.chown(program, NOBODY, NOBODY)
        program.chmod(0o755 | stat.S_ISUID)
        self.assertSays([str(program)], "not replicated",
                        "set-user-id: the loader ignores")
        program.chmod(0o755)
        self.assertSays([str(program)], "works", "a shared SQLite")

    def test_another_processor(self):
        program = self.folder / "32"
        shutil.copy("/usr/bin/sqlite3", program)
        with open(program, "r+b") as file:
            file.seek(4)
            file.write(b"\x01")
        self.assertSays([str(program)], "not replicated", "has 32 bits")

    def test_scripts(self):
        for head in "#!/usr/bin/python3 -u", "#!/usr/bin/env -S python3":
            python = self.script("app.py", head + "\nimport sqlite3\n")
            self.assertSays([python, "x"], "works", "a script.*module sqlite3",
                            env={"PATH": "/usr/bin"})
        shell = self.script("app.sh", "#!/bin/sh\nsqlite3 a.db\n")
        self.assertSays([shell], "cannot tell", "that it starts inherit")
        lost = self.script("lost", "#!/nonexistent/interpreter\n")
        self.assertSays([lost], "not replicated", "no such program")
        ring = self.script("ring", f"#!{self.folder}/ring\n")
        self.assertSays([ring], "not replicated", "no such program")

    def test_a_package_of_node(self):
        node = self.folder / "node"
        shutil.copy("/bin/true", node)
        app = self.folder / "app.js"
        app.touch()
        self.assertSays([str(node), str(app)], "cannot tell", "WebAssembly")
        package = self.folder / "node_modules/better-sqlite3/build/Release"
        package.mkdir(parents=True)
        module = self.built("module", "-shared", "-fPIC", "-Wl,-Bstatic",
                            "-lsqlite3", "-Wl,-Bdynamic", "-lm",
                            "-Wl,--exclude-libs,ALL")
        shutil.copy(module, package / "better_sqlite3.node")
        self.assertSays([str(node), str(app)], "works", "compiled in")
        (package / "better_sqlite3.node").unlink()
        prebuilds = package.parents[1] / "prebuilds"
        prebuilds.mkdir()
        for name in "linux-x64.node", "linux-arm64.node":
            shutil.copy(module, prebuilds / name)
        (prebuilds / "darwin-arm64.node").write_text("another system")
        self.assertSays([str(node), str(app)], "works", "compiled in / gets Marmot's VFS")

    def test_a_driver_is_named_with_its_safe_setting(self):
        static = "-Wl,-Bstatic", "-lsqlite3", "-Wl,-Bdynamic", "-lm"
        for mark, what, setting in (
            ("sqlx-sqlite-worker", "uses sqlx: .*status 75", "use fetch_all"),
            ("another", "RETURNING gives its first row before", "into a transaction"),
        ):
            program = self.built(mark, *static, text=f'{OPENS}const char mark[] = "{mark}";')
            self.assertIn(setting, str(self.assertSays([str(program)], "works", what)))
        java = shutil.copy("/bin/true", self.folder / "java")
        said = self.assertSays([str(java)], "cannot tell", "if it uses sqlite-jdbc")
        self.assertIn("let a supervisor restart", str(said))

    def test_what_is_not_there_or_no_program(self):
        self.assertSays(["no-such-program"], "not replicated", "not in PATH")
        self.assertSays(["/etc/passwd"], "not replicated", "no such program")
        odd = self.script("odd", "just text\n")
        self.assertSays([odd], "cannot tell", "neither a program")
        self.assertSays(["/bin/true"], "cannot tell", "no SQLite was found")

    def test_a_library_that_the_loader_cannot_find(self):
        name, command = marmot.PRELOAD.name, ["/usr/bin/sqlite3"]
        missing = {"LD_PRELOAD": f"libm.so.6:{self.folder}/{name}"}
        for words in command, ["-run", "true"]:
            said = self.assertSays(words, "not replicated", "loader cannot find", env=missing)
            self.assertIn(f"LD_PRELOAD={marmot.PRELOAD}", said["findings"][0]["do"])
        by_name = {"LD_PRELOAD": name, "LD_LIBRARY_PATH": str(marmot.BUILD)}
        for env in by_name, {"LD_PRELOAD": str(marmot.PRELOAD)}:
            self.assertSays(command, "works", "a shared SQLite", env=env)

    def test_usage_and_words(self):
        none = subprocess.run([marmot.MARMOT, "doctor"], capture_output=True,
                              text=True, check=False)
        self.assertEqual(none.returncode, 2)
        self.assertIn("usage", none.stderr)
        done = subprocess.run(
            [marmot.MARMOT, "doctor", "-pane", "localhost:1",
             "/usr/bin/sqlite3", "-json", "-what"], capture_output=True,
            text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, "(?m)^works .*libsqlite3")
        self.assertRegex(done.stdout, "(?m)^note .*no node answers")
        self.assertIn("LD_PRELOAD=", done.stdout)

    def test_the_node_and_its_databases(self):
        cluster = self.rows_cluster(n=1)
        pane = f"localhost:{cluster[1].pane}"
        self.assertSays(["/usr/bin/sqlite3"], "works",
                        "database main is managed", pane=pane)

    def test_a_node_of_another_host(self):
        """Its databases are not at their paths here."""
        status = {"databases": [{"name": "main", "path": f"{self.folder}/x"}]}

        class Pane(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.end_headers()
                self.wfile.write(json.dumps(status).encode())

            def log_message(self, *_):
                pass

        with http.server.HTTPServer(("localhost", 0), Pane) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.assertSays(["/usr/bin/sqlite3"], "works",
                            "database main is not managed on this host",
                            pane=f"localhost:{server.server_port}")
            server.shutdown()


if __name__ == "__main__":
    unittest.main()
