"""Usage: python.py sqlite3|apsw PATH. ../scenario.py describes the commands."""

import importlib
import sys

driver = importlib.import_module(sys.argv[1])
path = sys.argv[2]
if sys.argv[1] == "apsw":
    db = driver.Connection(path)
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


COMMANDS = {
    "exec": lambda sql: len(list(db.execute(sql))),
    "add": add,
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
        print("error", error, flush=True)
