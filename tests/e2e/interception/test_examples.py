"""Each program of EXTENSION.md replicates its row, and never writes a local file."""

import os
import pathlib
import re
import shlex
import tempfile
import unittest

import manual
import marmot
import packages
import quick_start

DRIVERS = marmot.ROOT / os.environ.get("MARMOT_DRIVERS_DIR", "build/drivers")
(LINK_LIBRARY,) = manual.steps("EXTENSION.md#other-languages")[0].commands
UNMANAGED = "is not managed|no Marmot node manages it"
NO_LIBRARY = "cannot open shared object file|no such vfs: marmot"


class Examples(unittest.TestCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="marmot-examples-")
        cls.addClassCleanup(directory.cleanup)
        cls.top = pathlib.Path(directory.name)
        wheel, npm_package = packages.pack(cls.top)
        # As in build/dist, each package has a CPU in its name, and one wheel does not fit.
        npm_package.rename(cls.top / npm_package.name.replace("-local.", "-amd64."))
        os.link(wheel, cls.top / re.sub(r"linux_\w+", "linux_s390x", wheel.name))
        tools = packages.node_tools()
        environment = marmot.environment(
            False,
            PATH=f"{tools}/bin:{DRIVERS}/rust-toolchain/bin:{os.environ['PATH']}",
            NODE_PATH=tools / "node_modules",
            TMPDIR=cls.top,
        )
        terminal = manual.Reader(cwd=cls.top, env=environment)
        cls.addClassCleanup(terminal.close)
        cls.guide = quick_start.QuickStart(terminal)
        cls.type, cls.save = cls.guide.type, cls.guide.save
        cls.type(f"echo {{}} >package.json; {quick_start.NPM.commands[0]}")
        cls.type(f"{marmot.PYTHON} -m venv venv && . venv/bin/activate")
        cls.addClassCleanup(cls.guide.stop)
        cls.guide.start(quick_start.PIP)
        cls.guide.prompt("sql a CREATE TABLE t AS SELECT 'first' AS x")
        cls.guide.expect_row("first")

    def setUp(self):
        self.directory = self.top / self._testMethodName
        self.directory.mkdir()
        self.type(f"cd {self.directory}; {LINK_LIBRARY}")
        self.guide.link()

    def install(self, language):
        self.type(f"{marmot.ROOT}/tests/drivers/install {DRIVERS} {language}")

    def contents(self):
        return {file.name: file.read_bytes() for file in self.directory.rglob("*app.db*")}

    def assertRefused(self, command, reason):
        before = self.contents()
        self.assertRegex(self.type(f"! {command}"), reason)
        # Node's drivers create the file before the package can check it.
        self.assertEqual({"app.db": b"", **self.contents()}, {"app.db": b"", **before})

    def check(self, command, row, query=quick_start.SELECT):
        self.type(command)
        self.guide.expect_row(row, query)

        self.type("rm data; mkdir data")
        self.assertRefused(command, UNMANAGED)
        marmot.make_database(str(self.directory / "data/app.db"), "CREATE TABLE t(x)")
        self.assertRefused(command, UNMANAGED)
        libraries = self.top.glob("*/**/bundle/lib/libmarmot.so")
        for library in list(libraries):
            library.rename(f"{library}.away")
            self.addCleanup(os.rename, f"{library}.away", library)
        self.assertRefused(command, NO_LIBRARY)

    def test_python(self):
        self.save("example.py", manual.blocks("python")["EXTENSION.md#quick-start"])
        self.check("python3 example.py", "Python")

    def test_django(self):
        self.install("python")
        python = f"PYTHONPATH={DRIVERS}/wheels python3"
        self.type(f"{python} -m django startproject shop .")
        self.save("shop/settings.py", manual.blocks("python")["EXTENSION.md#django"])
        applied = "sql b SELECT app FROM django_migrations"
        self.check(f"{python} manage.py migrate", "sessions", applied)

    def test_better_sqlite3(self):
        self.save("example.js", manual.blocks("js")["EXTENSION.md#better-sqlite3"])
        self.check("node example.js", "better-sqlite3")

    def test_node_sqlite(self):
        self.save("example.js", manual.blocks("js")["EXTENSION.md#nodesqlite"])
        self.check("node example.js", "node:sqlite")

    def test_c(self):
        self.save("example.c", manual.blocks("c")["EXTENSION.md#c"])
        self.type("gcc -Wall -Werror example.c -lsqlite3")
        self.check("./a.out", "C")

    @marmot.expensive
    def test_go(self):
        self.save("main.go", manual.blocks("go")["EXTENSION.md#go"])
        self.type(f"cp {marmot.ROOT}/tests/drivers/programs/go/go.mod .")
        go = f'CC=gcc CGO_CFLAGS=-O0 CGO_ENABLED=1 "$({marmot.ROOT}/scripts/get/go)"'
        self.type(f"{go} build -mod=mod -buildvcs=false -o example")
        self.check("./example", "Go")

    @marmot.expensive
    def test_rust(self):
        self.install("cargo")
        manifest = (DRIVERS / "rust/Cargo.toml").read_text("utf-8")
        rusqlite = re.search(r"^rusqlite = .*", manifest, re.MULTILINE)[0]
        self.type("cargo init --vcs none --name example && rm src/main.rs")
        self.type(f"echo {shlex.quote(rusqlite)} >>Cargo.toml")
        self.save("src/main.rs", manual.blocks("rust")["EXTENSION.md#rust"])
        shared = f"LIBSQLITE3_SYS_USE_PKG_CONFIG=1 PKG_CONFIG_PATH={DRIVERS}/sqlite/lib/pkgconfig"
        self.type(f"{shared} cargo build --quiet --target-dir {DRIVERS}/example")
        self.check(f"LD_LIBRARY_PATH={DRIVERS}/sqlite/lib {DRIVERS}/example/debug/example", "Rust")

    def test_java(self):
        self.install("java")
        self.save("Example.java", manual.blocks("java")["EXTENSION.md#java"])
        self.type("javac Example.java")
        self.check(f"java -cp .:{DRIVERS}/sqlite-jdbc.jar Example", "Java")

    def test_php(self):
        self.save("example.php", manual.blocks("php")["EXTENSION.md#php"])
        directory = (self.directory / "libmarmot.so").resolve().parent
        self.check(f"php -d sqlite3.extension_dir={directory} example.php", "PHP")

    def test_ruby(self):
        self.save("example.rb", manual.blocks("ruby")["EXTENSION.md#ruby"])
        self.check("ruby example.rb", "Ruby")
