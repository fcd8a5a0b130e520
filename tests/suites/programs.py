"""Programs that have an SQLite of their own, on three nodes at once:
programs.py [NAME...] [COUNT]

Each writes COUNT (100) transactions on every node at the same time; then all
rows must be there, the same on every node. What applications.py has is used as
people use it. They are built under build/suites from PyPI, npm, Maven Central,
the Go module proxy and crates.io; a program that is unavailable fails. Exit
status 1 when anything is wrong.
"""

import hashlib
import shutil
import subprocess
import sys
import time

import common
from applications import APPLICATIONS
from common import HERE, MissingError, marmot

SOURCE = HERE / "programs"
WORK = common.WORK / "programs"
SETUP = """
CREATE TABLE accounts(id INTEGER PRIMARY KEY, n);
INSERT INTO accounts VALUES(1, 1000), (2, 1000), (3, 1000), (4, 1000);
CREATE TABLE rows(tag, i);
"""
JAVA = (
    "org.xerial:sqlite-jdbc:3.46.1.3",
    "org.slf4j:slf4j-api:1.7.36",
    "org.slf4j:slf4j-nop:1.7.36",
)


def need(*command, cwd=WORK, **variables):
    return common.need(*command, cwd=cwd, **variables)


def python(module, package):
    def build():
        venv = WORK / "venv"
        if not (venv / "bin" / "pip").exists():
            need(marmot.PYTHON, "-m", "venv", venv)
        need(venv / "bin" / "pip", "install", "-q", package)
        return [venv / "bin" / "python", SOURCE / "app.py", module]

    return build


def node():
    if not (WORK / "node_modules" / "better-sqlite3").exists():
        need("npm", "install", "--prefix", WORK, "better-sqlite3@12")
    shutil.copy(SOURCE / "app.js", WORK)
    return ["node", WORK / "app.js"]


def java():
    for artifact in JAVA:
        name = "-".join(artifact.split(":")[1:]) + ".jar"
        if not (WORK / name).exists():
            need(
                "mvn",
                "-q",
                "-B",
                "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy",
                f"-Dartifact={artifact}",
                f"-DoutputDirectory={WORK}",
            )
    need("javac", "-d", WORK, SOURCE / "App.java")
    return ["java", "-cp", f"{WORK}:{WORK}/*", "App"]


def go(name, driver, *flags, **variables):
    def build():
        return [common.go_program(name, "go", driver, *flags, **variables)]

    return build


def rust():
    folder = WORK / "rust"
    shutil.copytree(SOURCE / "rust", folder, dirs_exist_ok=True)
    need("cargo", "build", "--release", "--quiet", cwd=folder)
    return [folder / "target" / "release" / "app"]


PROGRAMS = {
    "pysqlite3": python("pysqlite3", "pysqlite3-binary"),
    "apsw": python("apsw", "apsw"),
    "better-sqlite3": node,
    "sqlite-jdbc": java,
    "go-sqlite3": go("cgo", "github.com/mattn/go-sqlite3", CGO_ENABLED=1),
    "rusqlite": rust,
    "modernc": go("pure", "modernc.org/sqlite", "-tags", "pure", CGO_ENABLED=0),
    "musl": go(
        "musl",
        "github.com/mattn/go-sqlite3",
        "-ldflags=-linkmode external -extldflags -static",
        CGO_ENABLED=1,
        CC="musl-gcc",
    ),
}
BY_RUN = {"modernc", "musl"}  # what LD_PRELOAD does not reach


def contents(path):
    """A checksum of all rows, and what SQLite says of the file."""
    rows = [
        marmot.read_plain(path, f"SELECT * FROM {table} ORDER BY 1, 2")
        for table in ("accounts", "rows")
    ]
    return (
        hashlib.sha256(repr(rows).encode()).hexdigest(),
        len(rows[1]),
        sum(n for _, n in rows[0]),
        marmot.read_plain(path, "PRAGMA integrity_check"),
    )


def write(cluster, command, count, preload):
    """On all nodes at once; returns what is wrong."""
    running = [
        (
            node,
            subprocess.Popen(
                [str(part) for part in [*command, node.path(), f"n{node.id}", count]],
                env=marmot.environment(preload),
                text=True,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            ),
        )
        for node in cluster.nodes
    ]
    wrong = []
    for node, program in running:
        said = program.communicate(timeout=600)[0]
        if f"committed {count} sum 4000" not in said:
            wrong.append(f"on node {node.id}: {said.strip()[-300:]}")
    return wrong


def transfers(name, count):
    """By one of PROGRAMS on all nodes; returns what is wrong."""
    command = PROGRAMS[name]()
    if name in BY_RUN:
        command = [marmot.MARMOT, "run", "--", *command]
    cluster = marmot.Cluster(3)
    try:
        marmot.make_database(cluster[1].path(), SETUP)
        cluster.start()
        wrong = write(cluster, command, count, name not in BY_RUN)
        wanted = (3 * count, 4000, [("ok",)])
        marmot.eventually(
            lambda: len({str(contents(node.path())) for node in cluster.nodes}) == 1, 10
        )
        seen = [contents(node.path()) for node in cluster.nodes]
        if len({one[0] for one in seen}) != 1 or seen[0][1:] != wanted:
            wrong.append(f"the nodes have {seen}")
    finally:
        cluster.close()
    return wrong


def check(name, count):
    """Whether all is well."""
    began = time.monotonic()
    wrong = (
        APPLICATIONS[name](count) if name in APPLICATIONS else transfers(name, count)
    )
    print(
        f"{'ok  ' if not wrong else 'FAIL'} {name:15} {count} transactions a program, "
        f"{time.monotonic() - began:.1f} s",
        *wrong,
        sep="\n     ",
        flush=True,
    )
    return not wrong


def main(words):
    count = int(words.pop()) if words and words[-1].isdigit() else 100
    every = [*PROGRAMS, *APPLICATIONS]
    unknown = [name for name in words if name not in every]
    if unknown:
        print(f"programs: no program {unknown[0]}: there are {', '.join(every)}")
        return 2
    WORK.mkdir(parents=True, exist_ok=True)
    bad = False
    for name in words or every:
        try:
            bad = not check(name, count) or bad
        except MissingError as why:
            print(f"FAIL {name:15} {why}", flush=True)
            bad = True
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
