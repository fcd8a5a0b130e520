"""What an installed wheel and npm package must do, wherever they came from."""

import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

import marmot
import tenants

NODE_DRIVERS = "require('node:sqlite').DatabaseSync", "require('better-sqlite3')"
PYTHON = "import marmot_sqlite, os, pathlib, sqlite3, sys\npath = sys.argv[1]\n"
# The Pythons of pyenv and python.org lack this method.
WITHOUT_EXTENSIONS = "sqlite3.Connection = object\n"


def need(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        raise AssertionError(f"{command}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def node_tools():
    return pathlib.Path(need(marmot.ROOT / "scripts/get/node-tools").strip())


def pack(directory):
    """Writes a wheel and an npm package of the ordinary build, and returns their paths."""
    bundle = directory / "bundle"
    for part, pattern in ("bin", "marmot"), ("lib", "libmarmot*.so"):
        (bundle / part).mkdir(parents=True)
        for file in marmot.BUILD.glob(pattern):
            need("strip", "-o", bundle / part / file.name, file)
    need(marmot.PYTHON, marmot.ROOT / "dist/pack.py", bundle, directory)
    shutil.rmtree(bundle)
    return *directory.glob("*.whl"), *directory.glob("*.tgz")


class Installed:
    """A mixin for Case. sources() returns a list of arguments for pip, and one for npm."""

    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="marmot-packages-")
        cls.addClassCleanup(directory.cleanup)
        cls.top = pathlib.Path(directory.name)
        tools = node_tools()
        cls.variables = {
            "PATH": f"{tools}/bin:{os.environ['PATH']}",
            "NODE_PATH": tools / "node_modules",
            "NODE_NO_WARNINGS": 1,
        }
        options = {"cwd": cls.top, "env": marmot.environment(False, MAKEFLAGS="", **cls.variables)}
        wheel, npm_package = cls.sources()
        need(marmot.PYTHON, "-m", "venv", "--without-pip", "venv", **options)
        pip = marmot.PYTHON, "-m", "pip", "--python", "venv/bin/python"
        need(*pip, "install", "--no-index", *wheel, **options)
        (cls.top / "package.json").write_text("{}", "ascii")
        # This is the latest npm. The host tests use the older one that Node.js includes.
        need(tools / "node_modules/.bin/npm", "install", "--no-audit", *npm_package, **options)
        cls.commands = cls.top / "venv/bin/marmot", cls.top / "node_modules/.bin/marmot"

    def execute(self, *command):
        environment = marmot.environment(False, **self.variables)
        return need(*command, cwd=self.top, env=environment, timeout=120).strip()

    def python(self, script, path):
        return self.execute(self.top / "venv/bin/python", "-c", PYTHON + script, path)

    def node(self, driver, script, path):
        start = f"const marmot = require('marmot-sqlite'), Database = {driver};"
        return self.execute("node", "-e", f"{start} const path = process.argv[1]; {script}", path)

    def test_connect_and_load_replicate(self):
        cluster = self.rows_cluster()
        # A URI would give these characters a meaning.
        link = cluster[1].folder / "a b%41?#é.db"
        link.symlink_to(cluster[1].path())
        insert = "('INSERT INTO rows VALUES(1, 1)')"
        for prefix in "", WITHOUT_EXTENSIONS:
            for opening in (
                "db = marmot_sqlite.connect(pathlib.Path(path), isolation_level=None)",
                "marmot_sqlite.load(); db = sqlite3.connect(path, isolation_level=None)",
            ):
                self.python(
                    f"{prefix}{opening}\ndb.execute{insert}", os.path.relpath(link, self.top)
                )
        for driver in NODE_DRIVERS:
            self.node(driver, f"marmot.connect(path, Database).exec{insert}", link)
            plain = f"marmot.load(Database); new Database(path, {{timeout: 5000}}).exec{insert}"
            self.node(driver, plain, link)
        self.assertSees(cluster[3], [(8,)], "SELECT count(*) FROM rows")

    def test_deletions_renames_and_exclusive_creations_reach_all_hosts(self):
        """No program opens a database first."""
        cluster = self.enterContext(contextlib.closing(tenants.cluster(2, ["-shards", 2])))
        in_node = functools.partial(self.node, NODE_DRIVERS[0])
        removals = [
            (self.python, "os.remove(path)"),
            (self.python, "os.rename(path, path + '.old')"),
            (in_node, "fs.unlinkSync(path)"),
            (in_node, "fs.rmSync(path)"),
            (in_node, "fs.promises.rename(path, path + '.old')"),
        ]
        tenants.make_files(cluster[1], len(removals) + 1)
        cluster.start()
        for number, (run, script) in enumerate(removals):
            there = tenants.path(cluster[2], f"t{number}")
            cluster[2].wait_log(rf"ready db=t{number}\b")
            run(script, tenants.path(cluster[1], f"t{number}"))
            self.assertBecomes(functools.partial(os.path.exists, there), False)
            self.assertEqual(os.path.exists(there + ".old"), "rename" in script)
        creations = (self.python, "open(path, 'x')"), (in_node, "fs.openSync(path, 'wx')")
        for number, (run, script) in enumerate(creations):
            run(script, tenants.path(cluster[1], f"new{number}"))
            with self.assertRaisesRegex(AssertionError, "FileExistsError|EEXIST"):
                run(script, tenants.path(cluster[2], f"new{number}"))
        cluster.stop()
        last = tenants.path(cluster[1], f"t{len(removals)}")
        for run, script in removals:
            with self.assertRaisesRegex(AssertionError, "(?i)busy"):
                run(script, last)
        self.assertTrue(os.path.exists(last))

    def test_python_takes_a_uri(self):
        uri = f"file:{self.rows_cluster(1)[1].path()}"
        insert = "marmot_sqlite.connect(path, uri=True).executescript('INSERT INTO rows VALUES(1, 1)')"
        self.python(insert, uri)
        with self.assertRaisesRegex(AssertionError, "readonly database"):
            self.python(insert, f"{uri}?mode=ro#end")
        with self.assertRaisesRegex(AssertionError, "local.db is not managed"):
            self.python(insert, "file:local.db?vfs=unix")

    def test_node_has_a_busy_timeout_unless_the_caller_chooses_one(self):
        path = self.rows_cluster(1)[1].path()
        script = """for (const options of [undefined, {timeout: 0}, {timeout: 70}])
            console.log(marmot.connect(path, Database, options)
                .prepare('PRAGMA busy_timeout').get().timeout)"""
        for driver in NODE_DRIVERS:
            self.assertEqual(self.node(driver, script, path).split(), ["5000", "0", "70"])

    def test_a_bundled_package_names_the_remedy(self):
        bundle = self.top / "service/out/bundle.js"
        bundle.parent.mkdir(parents=True)
        shutil.copy(self.top / "node_modules/marmot-sqlite/dist/npm/index.js", bundle)
        with self.assertRaisesRegex(AssertionError, "mark marmot-sqlite as external"):
            self.node(NODE_DRIVERS[0], "require(path).load(Database)", bundle)

    def test_connect_refuses_a_local_database_and_load_leaves_it_local(self):
        for path in "missing.db", ":memory:", "":
            with self.assertRaisesRegex(AssertionError, "sqlite3.OperationalError"):
                self.python("marmot_sqlite.connect(path)", path)
        self.assertFalse((self.top / "missing.db").exists())
        self.python(
            "marmot_sqlite.load(); sqlite3.connect(path).execute('CREATE TABLE t(a)')", "a.db"
        )
        with self.assertRaisesRegex(AssertionError, "a.db is not managed"):
            self.python("marmot_sqlite.connect(path)", "a.db")
        (self.top / "empty.db").touch()
        for driver in NODE_DRIVERS:
            self.node(
                driver, "marmot.load(Database); new Database(path).exec('DELETE FROM t')", "a.db"
            )
            for path in "a.db", "empty.db", "missing.db", ":memory:", "":
                with self.assertRaisesRegex(AssertionError, "Error: .*no Marmot node manages it"):
                    self.node(driver, "marmot.connect(path, Database)", path)
            self.assertFalse((self.top / "missing.db").exists())
            self.assertTrue((self.top / "empty.db").exists())

    def test_connect_fails_without_the_library(self):
        path = self.rows_cluster(1)[1].path()
        for library in (
            self.python("print(marmot_sqlite.library_path())", ""),
            self.node(NODE_DRIVERS[0], "console.log(marmot.libraryPath())", ""),
        ):
            os.rename(library, f"{library}.away")
            self.addCleanup(os.rename, f"{library}.away", library)
        missing = "libmarmot.so.*: cannot open shared object file"
        for prefix in "", WITHOUT_EXTENSIONS:
            with self.assertRaisesRegex(AssertionError, missing):
                self.python(f"{prefix}marmot_sqlite.connect(path)", path)
        for driver in NODE_DRIVERS:
            with self.assertRaisesRegex(AssertionError, missing):
                self.node(driver, "marmot.connect(path, Database)", path)

    def test_modules_import_the_functions_by_name(self):
        script = "import {connect, load, libraryPath} from 'marmot-sqlite'"
        self.execute("node", "--input-type=module", "-e", script)

    def test_the_command_finds_its_library_and_ignores_no_signal(self):
        for command in self.commands:
            self.assertIn("commands", json.loads(self.execute(command, "help", "-json")))
            said = self.execute(command, "run", "--", "cat", "/proc/self/maps", "/proc/self/status")
            self.assertRegex(said, rf"{self.top}/\S+/bundle/lib/libmarmot-preload.so")
            ignored = int(re.search(r"SigIgn:\s*(\w+)", said)[1], 16)
            for number in signal.SIGPIPE, signal.SIGXFSZ:
                self.assertFalse(ignored & 1 << number - 1, number)
