"""The drivers, as the table in docs/reference/DRIVERS.md describes them."""

import dataclasses
import pathlib
import re

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The values are those of `marmot doctor -run -json`.
METHODS = {"shared": "vfs", "compiled in": "libc", "`marmot run`": "run"}

PYTHON = "/usr/bin/python3 python.py"
NODE = "node/bin/node --no-warnings js/main.mjs"
RUST = "env LD_LIBRARY_PATH=sqlite/lib bin/"
JAVA = "java -XX:TieredStopAtLevel=1 -cp .:"
# Each driver has a source file, a command, and perhaps a command that uses the
# shared SQLite instead. Commands run in the directory of the installation.
PROGRAMS = {
    "Python sqlite3": ("python.py", f"{PYTHON} sqlite3"),
    "apsw": ("python.py", f"env PYTHONPATH=wheels {PYTHON} apsw", f"{PYTHON} apsw"),
    "PHP PDO": ("pdo.php", "php pdo.php"),
    "Ruby sqlite3": ("ruby.rb", "ruby ruby.rb"),
    "Perl DBD::SQLite": ("dbi.pl", "perl dbi.pl"),
    "better-sqlite3": ("js/main.mjs", f"{NODE} better-sqlite3"),
    "node:sqlite": ("js/main.mjs", f"{NODE} node:sqlite"),
    "@libsql/client": ("js/main.mjs", f"{NODE} @libsql/client"),
    "bun:sqlite": ("js/main.mjs", "js/node_modules/.bin/bun js/main.mjs bun:sqlite"),
    "mattn/go-sqlite3": ("go/mattn.go", "bin/mattn", "bin/mattn-shared"),
    "modernc.org/sqlite": ("go/modernc.go", "bin/modernc"),
    "ncruces/go-sqlite3": ("go/ncruces.go", "bin/ncruces"),
    "rusqlite": ("rust/src/bin/rusqlite.rs", "bin/rusqlite", f"{RUST}rusqlite-shared"),
    "sqlx": ("rust/src/bin/sqlx.rs", "bin/sqlx", f"{RUST}sqlx-shared"),
    "sqlite-jdbc": (
        "Jdbc.java",
        f"{JAVA}sqlite-jdbc.jar Jdbc",
        f"{JAVA}/usr/share/java/sqlite-jdbc.jar Jdbc",
    ),
}


@dataclasses.dataclass
class Driver:
    name: str
    command: list
    method: str
    group_commit: bool


def require_used(cell, *files):
    """The tests must use each setting of the cell, literally."""
    text = "".join(file.read_text() for file in files)
    settings = re.findall(r"`(.+?)`", cell)
    assert settings and all(s in text for s in settings), f"{cell} is not in {files}"


def drivers():
    page = (ROOT / "docs/reference/DRIVERS.md").read_text()
    lines = page.partition("\n## ")[0].splitlines()
    rows = [line.strip("| ").split(" | ") for line in lines if line.startswith("| ")][1:]
    assert [row[0] for row in rows] == list(PROGRAMS), "the table has other drivers"
    for name, method, group_commit, timeout, immediate, linking in rows:
        source, command, *shared = PROGRAMS[name]
        require_used(timeout, HERE / "programs" / source)
        require_used(immediate, HERE / "programs" / source)
        if shared or method == "shared":
            require_used(linking, HERE / "install", ROOT / "scripts/install-deps")
        else:
            assert "`" not in linking, f"{linking} is not tested"
        yield Driver(name, command.split(), METHODS[method], group_commit == "yes")
        if shared:
            yield Driver(f"{name}, shared", shared[0].split(), "vfs", True)
