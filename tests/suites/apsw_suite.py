"""apsw's own tests on plain files, and through the extension: apsw_suite.py [PATTERN...]

Each test must have the same outcome on both sides, unless DIFFERENCES lists it. An
entry must match the test's traceback, and must quote the manual.
"""

import collections
import json
import re
import sys
from typing import NamedTuple

from common import (
    HERE,
    folder_of,
    keep_folder,
    marmot,
    nodes,
    plain_folder,
    program,
)


class Listed(NamedTuple):
    """A sentence of the manual, and {test: pattern of its traceback}."""

    page: str
    quotation: str
    tests: dict


DIFFERENCES = [
    Listed(
        "TRANSACTIONS.md",
        "`journal_mode` is always `WAL`",
        {
            "APSW.testConnectionPragma": "'wal' != 'delete'",
            "APSW.testIssue98": "Transaction was not rolled back",
            "APSW.testIssue106": "Transaction was not rolled back",
        },
    ),
    Listed(
        "TRANSACTIONS.md",
        "first commit, which goes to the main file and calls no WAL hook",
        {
            "APSW.testConnectionFileControl": r'self\.db\.read\("main", 1, 0, 15\)',
            "APSW.testWAL": r"ZeroDivisionError.*create table one",
        },
    ),
    Listed(
        "TRANSACTIONS.md",
        "`SQLITE_FCNTL_VFSNAME` returns `marmot/unix`",
        {"APSW.testConnectionVfsname": "in testConnectionVfsname\n +self.assertTrue"},
    ),
    Listed(
        "LIMITS.md",
        "a VFS that wraps Marmot's",
        {
            f"APSW.test{name}": "CantOpenError.* in front of marmot"
            for name in ("Issue311", "Issue506", "VFS", "VFSFcntlPragma", "VFSWithWAL")
        },
    ),
    Listed(
        "LIMITS.md",
        "If a program with only the extension deletes or renames a database, the node",
        {
            "APSW.testWikipedia": "table foo already exists",
            "Shell.testShell": "--wipe didn't wipe file",
        },
    ),
]


def outcomes(folder, extension, patterns):
    """Returns {test: (outcome, traceback)}."""
    command = [marmot.PYTHON, HERE / "programs" / "apsw_tests.py", extension, *patterns]
    text = program(command, folder, False, PYTHONPATH=marmot.MODULES)
    try:
        return {name: tuple(rest) for name, *rest in map(json.loads, text.splitlines())}
    except ValueError:
        sys.exit(f"FAIL the suite did not run:\n{text[-3000:]}")


def missing_quotations():
    for page, quotation, _ in DIFFERENCES:
        (path,) = (marmot.ROOT / "docs").rglob(page)
        if quotation not in " ".join(path.read_text().split()):
            yield f"{page} does not say: {quotation}"


def unlisted_differences(plain, replicated):
    listed = {name: text for d in DIFFERENCES for name, text in d.tests.items()}
    for name, (expected, plain_traceback) in plain.items():
        outcome, traceback = replicated.get(name, ("did not run", ""))
        if expected not in ("passed", "skipped"):
            yield f"{name} cannot be compared: {expected} on plain files\n{plain_traceback}"
        elif name not in listed:
            if outcome != expected:
                yield f"{name}: {outcome}, but {expected} on plain files\n{traceback}"
        elif (expected, outcome) != ("passed", "failed"):
            yield f"{name} is listed, but {expected} on plain files, and {outcome} here"
        elif not re.search(listed[name], traceback):
            yield f"{name} failed in another way than is listed\n{traceback}"


def unreplicated(databases, other_node):
    """Names the databases that the second node lacks."""

    def lacking():
        return [name for name in databases if not (other_node / name).exists()]

    marmot.eventually(lambda: not lacking())
    return [f"{name} was not replicated" for name in lacking()]


def main(patterns):
    with plain_folder() as folder:
        plain = outcomes(folder, "-", patterns)
    with nodes(keep_folder) as cluster:
        folder = folder_of(cluster[1])
        replicated = outcomes(folder, marmot.EXTENSION, patterns)
        databases = [
            path.relative_to(folder)
            for path in folder.glob("*/testdb")
            if path.stat().st_size > 0 and replicated[path.parent.name][0] == "passed"
        ]
        failures = unreplicated(databases, folder_of(cluster[2]))
    failures += [*missing_quotations(), *unlisted_differences(plain, replicated)]
    for failure in failures:
        print("FAIL", failure)
    for side, results in ("plain", plain), ("replicated", replicated):
        counts = collections.Counter(outcome for outcome, _ in results.values())
        print(f"apsw, {side}:", ", ".join(f"{n} {word}" for word, n in counts.items()))
    print(f"apsw: {len(databases)} databases, {len(failures)} unlisted differences")
    return 1 if failures or not databases else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
