"""Usage: extension_worker.py PATH [fork]. A worker of extension.py.

It loads Marmot as the variable METHOD says. Each input line names a workload and a
number of repetitions, and the answer is the seconds that they took.
"""

import importlib
import os
import socket
import sqlite3
import sys
import time

method = os.environ["METHOD"]
if method == "extension":
    loader = sqlite3.connect(":memory:")
    loader.enable_load_extension(True)
    loader.execute("SELECT load_extension(?, 'sqlite3_marmot_default_init')", [os.environ["BUILT_EXTENSION"]])
elif method == "module":
    importlib.import_module("built_module")

if "fork" in sys.argv[2:]:
    if os.fork():
        sys.exit(os.wait()[1])
    clients = [socket.socket(socket.AF_UNIX) for _ in range(900)]


def connect():
    return sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)


def read(connection, number):
    connection.execute("SELECT value FROM t WHERE id = ?", (number % 1000 + 1,)).fetchall()


def reopen(_, number):
    connection = connect()
    read(connection, number)
    connection.close()


def commit(connection, number):
    connection.execute("UPDATE t SET value = value + 1 WHERE id = ?", (number % 1000 + 1,))


db = connect()
for line in sys.stdin:
    name, count = line.split()
    work = {"open": reopen, "read": read, "commit": commit}[name]
    began = time.monotonic()
    for repetition in range(int(count)):
        work(db, repetition)
    print(time.monotonic() - began, flush=True)
