"""Usage: python.py sqlite3|apsw PATH. ../scenario.py describes the commands."""

import importlib
import os
import pathlib
import runpy
import sys

INSERT = "INSERT INTO t(tag) VALUES(?)"

driver = importlib.import_module(sys.argv[1])
path = sys.argv[2]
if "MODULE" in os.environ:
    runpy.run_path(os.environ["MODULE"])
if "EXTENSION" in os.environ:
    loader = driver.Connection(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(os.environ["EXTENSION"])
    path = f"file:{path}?vfs=marmot"
if sys.argv[1] == "apsw":
    flags = driver.SQLITE_OPEN_READWRITE | driver.SQLITE_OPEN_CREATE | driver.SQLITE_OPEN_URI
    db = driver.Connection(path, flags)
    db.setbusytimeout(30000)
else:
    db = driver.connect(path, timeout=30)
    db.isolation_level = None
cursor = db.cursor()


def add(tag):
    db.execute("BEGIN IMMEDIATE")
    [(count,)] = db.execute("SELECT count(*) FROM t")
    db.execute("INSERT INTO t(tag, seen) VALUES(?, ?)", (tag, count))
    db.execute("COMMIT")
    return tag


def order(tag):
    with db:
        if not db.in_transaction:  # Only apsw has begun one.
            db.execute("BEGIN IMMEDIATE")
        db.execute(INSERT, (tag,))
        if pathlib.Path(tag).read_text():
            raise driver.Error("rejected")
        db.execute(INSERT, (tag,))
    return tag


def returning(tag):
    rows = db.execute(f"{INSERT} RETURNING id", (tag,))
    (row_id,) = rows.fetchall()[0] if os.environ.get("FETCH") == "all" else rows.fetchone()
    return f"{tag} {row_id}"


COMMANDS = {
    "exec": lambda sql: len(list(db.execute(sql))),
    "add": add,
    "order": order,
    "returning": returning,
    "open": lambda sql: next(cursor.execute(sql))[0],
    "drain": lambda _: 1 + len(list(cursor)),
}

for line in sys.stdin:
    verb, _, argument = line.strip().partition(" ")
    try:
        print("ok", COMMANDS[verb](argument), flush=True)
    except driver.Error as error:
        if db.in_transaction:
            db.execute("ROLLBACK")
        print(f"error {argument}: {error}", flush=True)
