"""With a shared SQLite, RETURNING outside a transaction commits before its first row."""

import json
import signal
import unittest

import marmot
from case import ROWS, Case

# Reports what the C functions return for two rows with each type of value. Its second
# argument chooses how it finds those functions.
READER = """
import ctypes as t, json, os, select, signal, sqlite3, sys
path, way, victim = sys.argv[1:]
c = t.CDLL("libsqlite3.so.0", t.RTLD_GLOBAL if way == "linked" else t.RTLD_LOCAL)
c = t.CDLL(None) if way == "linked" else c
c.sqlite3_column_double.restype, c.sqlite3_column_int64.restype = t.c_double, t.c_int64
c.sqlite3_column_text.restype = c.sqlite3_value_text.restype = t.c_char_p
for name in "blob", "text16", "value":
    getattr(c, "sqlite3_column_" + name).restype = t.c_void_p
db, s, seen, committed = t.c_void_p(), t.c_void_p(), [], []
assert c.sqlite3_open(path.encode(), t.byref(db)) == 0
c.sqlite3_busy_timeout(db, 20000)

@t.CFUNCTYPE(None, t.c_void_p, t.c_int, t.c_void_p)
def crash(*_):
    if int(victim):
        os.kill(int(victim), signal.SIGKILL)
        select.select([os.pidfd_open(int(victim))], [], [])

def column(i):
    call = lambda name: getattr(c, "sqlite3_column_" + name)(s, i)
    return [call("type"), call("int"), call("int64"), call("double"),
            t.string_at(call("blob"), call("bytes")), call("text"),
            t.string_at(call("text16"), call("bytes16")),
            c.sqlite3_value_text(t.c_void_p(call("value")))]

def step():
    seen.append([c.sqlite3_step(s), c.sqlite3_data_count(s), c.sqlite3_stmt_busy(s),
                 *map(column, range(-1, 7))])

c.sqlite3_create_function(db, b"crash", 0, 1, None, crash, None, None)
sql = '''INSERT INTO rows VALUES('12 é', 1), (crash(), 2)
    RETURNING tag, n << 40, n / 4.0, x'4142', NULL, '' '''
assert c.sqlite3_prepare_v2(db, sql.encode(), -1, t.byref(s), None) == 0
if int(victim):
    sys.exit(print(c.sqlite3_step(s), c.sqlite3_data_count(s), c.sqlite3_finalize(s)))
for steps in 3, 1, 4:  # The fourth step runs the statement again.
    step()
    other = sqlite3.connect(f"file:{path}?mode=ro", uri=True)
    committed += other.execute("SELECT count(*) FROM rows").fetchone()
    for _ in range(steps - 1):
        step()
    seen.append([c.sqlite3_reset(s), c.sqlite3_stmt_busy(s), c.sqlite3_changes(db)])
step()
seen.append([c.sqlite3_finalize(s), c.sqlite3_finalize(None), c.sqlite3_close(db)])
print(json.dumps({"seen": repr(seen), "committed": committed}))
"""
COUNTER = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], 20, isolation_level=None)
db.executemany("INSERT INTO rows VALUES('job', ?)", [(n,) for n in range(5)])
jobs = db.execute("DELETE FROM rows WHERE tag = 'job' RETURNING n")
for row in jobs:
    db.execute("INSERT INTO rows VALUES('done', ?)", row)
print(jobs.rowcount, db.execute("DELETE FROM rows WHERE n < 0").rowcount)
"""
# The UPDATE changes nothing, and runs on another thread than the calls around it.
THREADS = """
import ctypes as t, sys, threading
c, db = t.CDLL("libsqlite3.so.0"), t.c_void_p()
def run(sql):
    s = t.c_void_p()
    assert c.sqlite3_prepare_v2(db, sql, -1, t.byref(s), None) == 0
    while c.sqlite3_step(s) == 100:
        pass
    assert c.sqlite3_finalize(s) == 0
assert c.sqlite3_open(sys.argv[1].encode(), t.byref(db)) == 0
c.sqlite3_busy_timeout(db, 20000)
run(b"INSERT INTO rows VALUES('a', 1) RETURNING n")
other = threading.Thread(target=run, args=[b"UPDATE rows SET n = 2 WHERE n = 0"])
other.start(), other.join()
print(c.sqlite3_changes(db))
"""
# Prints a digest of 200,000 rows, their count, and the MB that they add to the peak memory.
BULK = """
import hashlib, sqlite3, sys
db = sqlite3.connect(sys.argv[1], 20, isolation_level=None)
peak = lambda: int(open("/proc/self/status").read().split("VmHWM:")[1].split()[0]) >> 10
db.execute('''WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n LIMIT 200000)
    INSERT INTO rows SELECT 'é' || i, i FROM n''')
before, digest = peak(), hashlib.sha256()
rows = db.execute("DELETE FROM rows RETURNING tag, n, n / 4.0, '07', x'00ff', NULL, '', x''")
for row in rows:
    digest.update(repr(row).encode())
print(digest.hexdigest(), rows.rowcount, peak() - before)
"""
WAYS = "linked", "dlsym"


def read(path, way, victim=0):
    done = marmot.run([marmot.PYTHON, "-c", READER, path, way, victim], preload=way != "plain")
    assert done.returncode == 0, done.stdout
    return done.stdout


@unittest.skipIf(marmot.VIA, "only a shared SQLite under LD_PRELOAD has this promise")
class Returning(Case):
    def test_the_rows_are_committed_first_and_read_as_on_a_plain_file(self):
        for way in WAYS:
            node = self.rows_cluster(1)[1]
            plain = node.folder / "plain.db"
            marmot.make_database(plain, ROWS)
            expected, got = json.loads(read(plain, "plain")), json.loads(read(node.path(), way))
            self.assertEqual(got["seen"], expected["seen"])
            self.assertEqual(expected["committed"], [0, 2, 4])
            self.assertEqual(got["committed"], [2, 4, 6])

    def test_an_unmanaged_database_is_left_alone(self):
        plain = self.cluster(1, start=False).folder / "plain.db"
        marmot.make_database(plain, ROWS)
        self.assertEqual(json.loads(read(plain, "linked"))["committed"], [0, 2, 4])

    def test_a_failed_commit_gives_no_row(self):
        for way in WAYS:
            node = self.rows_cluster(1)[1]
            node.process.signals.add(signal.SIGKILL)
            self.assertEqual(read(node.path(), way, node.process.pid).split(), ["4", "0", "4"])

    def test_writes_between_the_rows_do_not_change_the_count(self):
        done = marmot.run([marmot.PYTHON, "-c", COUNTER, self.rows_cluster(1)[1].path()], preload=True)
        self.assertEqual(done.stdout.split(), ["5", "0"])

    def test_the_count_is_that_of_the_last_write_on_any_thread(self):
        path = self.rows_cluster(1)[1].path()
        self.assertEqual(marmot.run([marmot.PYTHON, "-c", THREADS, path], True).stdout, "0\n")

    def test_many_rows_keep_their_values_and_take_little_memory(self):
        node = self.rows_cluster(1)[1]
        plain = node.folder / "plain.db"
        marmot.make_database(plain, ROWS)
        expected = marmot.run([marmot.PYTHON, "-c", BULK, plain]).stdout.split()
        got = marmot.run([marmot.PYTHON, "-c", BULK, node.path()], True).stdout.split()
        self.assertEqual(got[:2], [expected[0], "200000"])
        self.assertLess(int(got[2]), int(expected[2]) + 30)

    def test_inside_a_transaction_nothing_commits(self):
        cluster = self.rows_cluster(1)
        session = cluster.session(1)
        session.sql("BEGIN")
        rows = session.sql("INSERT INTO rows VALUES('a', 1), ('b', 2) RETURNING n")
        self.assertEqual(rows, [[1], [2]])
        session.sql("ROLLBACK")
        self.assertEqual(session.sql("SELECT * FROM rows"), [])

    def test_many_rows_can_be_read_while_the_connection_writes(self):
        session = self.rows_cluster(1).session(1)
        many = """WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n LIMIT 50000)
            INSERT INTO rows SELECT 'x', i FROM n RETURNING n"""
        self.assertEqual(session.call("first", sql=many), [1])
        self.assertEqual(session.sql("DELETE FROM rows WHERE n < 3 RETURNING n"), [[1], [2]])
        self.assertEqual(session.call("rest"), [[n] for n in range(2, 50001)])


if __name__ == "__main__":
    unittest.main()
