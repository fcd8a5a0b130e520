"""Clusters with -db-dir, and programs that create, rename and delete its files."""

import os
import sqlite3
import sys

import marmot
import tenants
from case import Case

import pane

PRELUDE = """
import errno, os, shutil, sqlite3, sys
os.chdir(sys.argv[1])
def build(name, rows):
    db = sqlite3.connect(name, timeout=30)
    db.execute("CREATE TABLE IF NOT EXISTS t(a)")
    db.executemany("INSERT INTO t VALUES(?)", [(n,) for n in range(rows)])
    db.commit()
    return db
def crash(name, mode):  # It leaves 300 rows, but the main file alone has fewer.
    if os.fork() == 0:
        db = build(name, 1)
        db.execute(f"PRAGMA journal_mode={mode}")
        db.executemany("INSERT INTO t VALUES(?)", [(bytes(500),)] * 299)
        db.executescript("PRAGMA cache_size=2; BEGIN; DELETE FROM t WHERE rowid % 7 = 0")
        os._exit(0)
    os.wait()
def deliver(source, target):  # This is how rsync writes a file.
    os.rename(shutil.copy(source, f".{target}.x1y2z3"), target)
def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
"""


def count(path):
    try:
        return (
            marmot.read_plain(path, "SELECT count(*) FROM t")[0][0]
            if os.path.exists(path)
            else None
        )
    except sqlite3.Error as error:
        return str(error)


def plain_file(path, rows):
    marmot.make_database(
        str(path), "CREATE TABLE t(a);" + "INSERT INTO t VALUES(1);" * rows
    )
    return path


class DirectoryCase(Case):
    def start(self, *flags, **options):
        self.nodes = self.cluster(
            3, databases=(), flags=["-shards", 2, *flags], start=False, **options
        )
        for node in self.nodes.nodes:
            tenants.use_folder(node)
        self.nodes.start()
        self.program("build('a.db', 5).close()")
        self.assertRows("a.db", 5)

    def path(self, name, node=1):
        return tenants.folder(self.nodes[node]) / name

    def program(self, code, node=1):
        done = marmot.run(
            [sys.executable, "-c", PRELUDE + code, self.path("", node)], preload=True
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout.split()

    def assertRows(self, name, rows):
        for node in self.nodes.nodes:
            self.assertBecomes(lambda node=node: count(self.path(name, node.id)), rows)

    def health(self, node=1):
        return pane.ask(self.nodes[node], "/health").json()
