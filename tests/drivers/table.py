"""The drivers, as the tables in docs/reference/DRIVERS.md describe them."""

import dataclasses
import pathlib
import platform
import re

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]

PYTHON = "/usr/bin/python3 python.py"
NODE = "node/bin/node --no-warnings js/main.mjs"
RUST = "env LD_LIBRARY_PATH=sqlite/lib bin/"
# Only Debian's own Java searches the directory of Debian's sqlite-jdbc.
JNI = f"/usr/lib/{platform.machine()}-linux-gnu/jni"
JAVA = f"java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Djava.library.path={JNI} -cp .:"
# Each driver has a source file, a command, and perhaps a command that uses the
# shared SQLite instead. Commands run in the directory of the installation.
PROGRAMS = {
    "Python sqlite3": ("python.py", f"{PYTHON} sqlite3"),
    "apsw": ("python.py", f"env PYTHONPATH=wheels {PYTHON} apsw", f"{PYTHON} apsw"),
    "PHP PDO": ("pdo.php", "php pdo.php"),
    "Ruby sqlite3": ("ruby.rb", "ruby ruby.rb"),
    "Perl DBD::SQLite": ("dbi.pl", "perl dbi.pl"),
    "better-sqlite3": ("js/main.mjs", f"{NODE} better-sqlite3"),
    # Node's official release must be in PATH. The installed Node links the shared SQLite.
    "node:sqlite": ("js/main.mjs", "node --no-warnings js/main.mjs node:sqlite", f"{NODE} node:sqlite"),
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
    method: str  # It is that of `marmot doctor -run -json`.
    group_commit: bool


def require_used(cell, *files):
    """The tests must use each setting of the cell, literally."""
    text = "".join(file.read_text() for file in files)
    settings = re.findall(r"`(.+?)`", cell.replace(r"\|", "|"))
    assert settings and all(s in text for s in settings), f"{cell} is not in {files}"


def rows_under(heading):
    page = (ROOT / "docs/reference/DRIVERS.md").read_text()
    lines = page.partition(f"# {heading}\n")[2].partition("\n#")[0].splitlines()
    return [line.strip("| ").split(" | ") for line in lines if line.startswith("| ")][1:]


def drivers():
    rows = rows_under("Drivers")
    assert [row[0] for row in rows] == list(PROGRAMS), "the table has other drivers"
    for name, method, timeout, immediate, group_commit in rows:
        source, command, *shared = PROGRAMS[name]
        joins = group_commit != "No"
        require_used(timeout, HERE / "programs" / source)
        require_used(immediate, HERE / "programs" / source)
        yield Driver(name, command.split(), method.strip("`"), joins)
        if shared:
            yield Driver(f"{name}, shared", shared[0].split(), "vfs", joins)
