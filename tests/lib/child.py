"""One SQLite connection, driven over stdin by marmot.Session.

    child.py PATH BUSY_MS|default SETUP-SQL

Reads marshalled commands and answers each in the same way: {"value": ...} or
{"error": name, "message": ..., "seconds": ...}. The connection is in
autocommit mode, so that every BEGIN and COMMIT is the test's own.

Thousands are started, and json and the package around _sqlite3 would take
longer to import than most of them live.
"""

import marshal
import posix
import sys
import time

if b"CHILD_APSW" in posix.environ:
    import apsw_sqlite3 as sqlite3
else:
    import _sqlite3 as sqlite3
if b"BUILT_EXTENSION" in posix.environ:
    __import__("built_module")

BURST = 10


def plain(value):
    """Lists for tuples, and blobs as hex."""
    if isinstance(value, (list, tuple)):
        return [plain(part) for part in value]
    return value.hex() if isinstance(value, bytes) else value


class Child:
    def __init__(self, path, busy, setup):
        self.connection = None
        self.path, self.busy, self.setup = path, busy, setup

    def db(self):
        """The connection; opened by the first command, so that an error at
        opening is answered like any other."""
        if self.connection is None:
            wait = 0 if self.busy == "default" else int(self.busy) / 1000
            options = {} if self.busy == "default" else {"timeout": wait}
            connection = sqlite3.connect(
                self.path, isolation_level=None,
                uri=self.path.startswith("file:"), **options)
            if self.setup:
                connection.executescript(self.setup)
            self.connection = connection
        return self.connection

    def sql(self, sql, parameters=()):
        return self.db().execute(sql, parameters).fetchall()

    def script(self, sql):
        self.db().executescript(sql)

    def sql_at(self, path, sql):
        """Runs a statement on a new connection to another file."""
        return Child(path, self.busy, self.setup).sql(sql)

    def open_idle(self):
        """Keep a second connection open, as a pool does."""
        self.idle = Child(self.path, self.busy, self.setup)
        self.idle.sql("SELECT count(*) FROM sqlite_schema")

    def repeat(self, sql, count, tag):
        """Run statements with (tag, i) for i in 0..count; no retry."""
        for i in range(count):
            for statement in sql:
                self.db().execute(statement, (tag, i)[:statement.count("?")])
        return count

    def rows_until(self, tag, seconds, sql="INSERT INTO rows VALUES(?, ?)",
                   rate=None, ends_with=None):
        """Insert rows for a while; what was acknowledged, what was not.

        An error other than a refused lock or a rollback may still have committed: its row
        is listed as unknown. With a `rate`, at most so many rows a second, in
        bursts: files in memory hold nobody back as a disk would.

        With the path `ends_with`, it ends early, after the first attempt that
        began when that file existed."""
        import os  # Most sessions do not need it.

        acknowledged, unknown, refused, longest = [], [], 0, 0.0
        end = time.monotonic() + seconds
        i, burst = 0, time.monotonic()
        last = False
        while time.monotonic() < end and not last:
            last = ends_with is not None and os.path.exists(ends_with)
            started = time.monotonic()
            try:
                self.db().execute(sql, (tag, i))
                acknowledged.append(i)
            except sqlite3.OperationalError as error:
                if error.sqlite_errorname.startswith(("SQLITE_BUSY", "SQLITE_ABORT")):
                    refused += 1
                else:
                    unknown.append([i, error.sqlite_errorname])
            longest = max(longest, time.monotonic() - started)
            i += 1
            if rate and i % BURST == 0:
                time.sleep(max(0, burst + BURST / rate - time.monotonic()))
                burst = time.monotonic()
        return {"acknowledged": acknowledged, "unknown": unknown,
                "refused": refused, "longest": longest}

    def first(self, sql):
        """The first row; the cursor stays open for rest()."""
        self.cursor = self.db().execute(sql)
        return self.cursor.fetchone()

    def rest(self):
        return self.cursor.fetchall()

    def tickets(self, threads, count):
        """Each thread counts up, and reads what it has committed. Returns the
        numbers that were drawn."""
        def draw(_):
            db, drawn = Child(self.path, self.busy, self.setup).db(), []
            for i in range(count):
                db.execute("BEGIN IMMEDIATE")
                [(n,)] = db.execute("SELECT n + 1 FROM counter")
                db.execute("UPDATE counter SET n = ?", (n,))
                db.execute("INSERT INTO rows VALUES(zeroblob(?), ?)", (i * 9, n))
                db.execute("COMMIT" if i % 10 else "ROLLBACK")
                [(seen,)] = db.execute("SELECT n FROM counter")
                assert seen >= (n if i % 10 else n - 1)
                drawn += [n] if i % 10 else []
            return drawn

        from concurrent.futures import ThreadPoolExecutor  # slow, and seldom
        with ThreadPoolExecutor(threads) as pool:
            return [n for drawn in pool.map(draw, range(threads)) for n in drawn]

    def random(self, seed, count):
        import workload  # few need it, and thousands are started
        return workload.run(self.db(), seed, count)

    def answer(self, request):
        started = time.monotonic()
        try:
            do = request.pop("do")
            return {"value": plain(getattr(self, do)(**request))}
        except sqlite3.Error as error:
            name = getattr(error, "sqlite_errorname", type(error).__name__)
            return {"error": name, "message": str(error),
                    "seconds": time.monotonic() - started}


def main():
    child = Child(*sys.argv[1:4])
    while sys.stdin.buffer.peek(1):
        marshal.dump(child.answer(marshal.load(sys.stdin.buffer)),
                     sys.stdout.buffer)
        sys.stdout.flush()


main()
