"""The own tests of drivers that have an SQLite of their own.

What the packages of npm and the Go module proxy have of them is built under
build/suites. Databases that they make in temporary folders are made in the one
that is tested instead."""

import json
import re
import shutil

from common import WORK, marmot, need, program

# What fails on nodes alone, by how its name begins, and why.
KNOWN = {
    "the journal mode stays WAL": (
        "Database#unsafeMode() should allow",
        "TestBusyTimeoutCommitUnchangedWithoutContext",
        "TestBusyTimeoutWaitEndsWithContext",
        "TestPreUpdateHookRowUnreadable",
        "TestStmtCacheCloseReportsResetError",
        "TestTxCommitBusyFix",
    ),
    "SQLite opens nothing in memory that is in WAL mode": (
        "Database#serialize() should return",
        "TestSerializeDeserialize",
    ),
    "the node keeps -wal and -shm, and has files of its own beside them": (
        "Database#close() should delete",
        "node::AtExit() should close",
        "TestFcntlPersistWAL",
        "TestIssue171",
    ),
    "the node has the file open, and locks it": (
        "TestOFDLockFailedFirstLock",
        "TestOFDLockingSetter",
        "TestWAL",
    ),
    "only the node writes the WAL back": (
        "TestSEHInjectedFault",
    ),
    "where a -shm was cut, the node makes all files anew": ("TestSEHTruncatedShm",),
}


def is_known(name):
    return any(name.startswith(names) for names in KNOWN.values())


# The newest one that has its tests with it. They run on today's library.
NODE_TESTS = "7.4.6"
NODE_NEEDS = "better-sqlite3@12", "mocha@8", "chai@4", "fs-extra@10"

JOIN = """package {package}

import (
	"os"
	"path/filepath"
	"strings"
)

// A file in a temporary folder of its own gets a name of its own in SUITE_FOLDER.
func suiteJoin(parts ...string) string {{
	path := filepath.Join(parts...)
	inside, found := strings.CutPrefix(path, os.TempDir()+"/")
	if !found || !strings.Contains(inside, "/") {{
		return path
	}}
	name := strings.ReplaceAll(inside, "/", "-")
	return os.Getenv("SUITE_FOLDER") + "/" + name[max(0, len(name)-40):]
}}
"""


def node_tests():
    """The folder of better-sqlite3 with its tests in it."""
    modules = WORK / "node" / "node_modules"
    library = modules / "better-sqlite3"
    if not (modules / "fs-extra").exists():
        (WORK / "node").mkdir(parents=True, exist_ok=True)
        need("npm", "install", "--prefix", WORK / "node", *NODE_NEEDS)
    if not (library / "test").exists():
        need("npm", "pack", "-s", f"better-sqlite3@{NODE_TESTS}")
        archive = WORK / f"better-sqlite3-{NODE_TESTS}.tgz"
        need("tar", "xf", archive, "-C", library, "--strip=1", "package/test")
        for test in (library / "test").glob("*.js"):
            text = test.read_text().replace("'../.'", "'better-sqlite3'")
            text = text.replace(
                "path.join(__dirname, '..', 'temp')", "process.env.SUITE_FOLDER"
            )
            test.write_text(text.replace("fs.removeSync(tempDir);", ""))
    return library


def better_sqlite3(folder, managed):
    library = node_tests()
    text = program(
        [
            "node",
            library.parent / "mocha" / "bin" / "mocha",
            "--exit",
            "--timeout=20000",
            "--reporter=json",
            "test",
        ],
        library,
        managed,
        SUITE_FOLDER=folder,
        NODE_PATH=library.parent,
    )
    begin = text.find('{\n  "stats"')
    if begin < 0:
        return text, []
    told = json.JSONDecoder().raw_decode(text[begin:])[0]
    return text, [
        f"{told['stats']['tests']} tests",
        *sorted(test["fullTitle"] for test in told["failures"]),
    ]


def go_tests(module, cgo):
    """The program that has the tests of a module's first package."""
    folder = WORK / module.split("/")[-1]
    if (folder / "tests").exists():
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    source = json.loads(need("go", "mod", "download", "-json", module))["Dir"]
    shutil.copytree(source, folder)
    need("chmod", "-R", "u+w", folder)
    packages = set()
    for test in folder.glob("*_test.go"):
        text = test.read_text()
        packages.add(re.search(r"^package (\w+)", text, re.MULTILINE)[1])
        for used in set(re.findall(r"\b(path|filepath)\.Join\(", text)):
            text = re.sub(rf"\b{used}\.Join\(", "suiteJoin(", text)
            text += f"\nvar _ = {used}.Join\n"
        test.write_text(text.replace("try < 1000;", "try < 50;"))  # 200 ms each
    for package in packages:
        (folder / f"{package}_join_test.go").write_text(JOIN.format(package=package))
    need("go", "test", "-c", "-o", "tests", ".", cwd=folder, CGO_ENABLED=cgo)
    return folder


def go(folder, managed, tests, *before):
    text = program(
        [*(before if managed else ()), tests / "tests", "-test.v", "-test.timeout=50m"],
        tests,
        managed and not before,
        SUITE_FOLDER=folder,
        TMPDIR=folder,
    )
    ended = re.findall(r"^--- (\w+): (\S+)", text, re.MULTILINE)
    return text, [
        f"{len(ended)} tests",
        *sorted(name for how, name in ended if how == "FAIL"),
    ]


def go_sqlite3(folder, managed):
    return go(folder, managed, go_tests("github.com/mattn/go-sqlite3@v1.14.55", cgo=1))


def modernc(folder, managed):
    return go(
        folder,
        managed,
        go_tests("modernc.org/sqlite@v1.64.0", cgo=0),
        marmot.MARMOT,
        "run",
        "--",
    )
