"""The program that reads in readers.py, as its own user and with its own SQLite.

    reader_program.py PATH DRIVER STYLE [EXTENSION]

After an empty line of input, it repeats QUERY all the time. Each further line is a JSON
list of statements to run in between. The reply is one line: their answer, and the
answers that QUERY has had since the last reply, without repetitions. An answer is a
list of rows, or the code and message of an error.
"""

import json
import os
import select
import sys

QUERY = "SELECT (SELECT n FROM total), count(*), sum(n), sum(length(pad)) FROM rows"
PAUSE_SECONDS = 0.02
BUSY_MS = 2000


def sqlite3_driver(extension):
    import sqlite3

    if extension:
        loader = sqlite3.connect(":memory:")
        loader.enable_load_extension(True)
        loader.load_extension(extension)
    return lambda uri: sqlite3.connect(uri, uri=True, isolation_level=None), sqlite3.Error


def apsw_driver(_):
    import apsw

    flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
    return lambda uri: apsw.Connection(uri, flags), apsw.Error


class Reader:
    def __init__(self, path, driver, style, extension=None):
        options = ["mode=ro"] * (style == "mode=ro") + ["vfs=marmot"] * bool(extension)
        self.uri, self.style, self.db = f"file:{path}?{'&'.join(options)}", style, None
        load = {"sqlite3": sqlite3_driver, "apsw": apsw_driver}[driver]
        self.connect, self.error = load(extension)

    def attempt(self, statements):
        if self.db is None:
            self.db = self.connect(self.uri)
        self.db.execute(f"PRAGMA busy_timeout = {BUSY_MS}")
        if self.style == "mmap":
            list(self.db.execute("PRAGMA mmap_size = 100000000"))
        return [list(row) for sql in statements for row in self.db.execute(sql)]

    def answer(self, statements):
        try:
            return self.attempt(statements)
        except self.error as error:
            code = getattr(error, "sqlite_errorcode", None) or error.extendedresult
            return {"code": code, "message": str(error)}
        finally:
            if self.db is not None and self.db.in_transaction:
                self.db.execute("ROLLBACK")
            if self.db is not None and self.style == "per request":
                self.db.close()
                self.db = None


def main():
    reader, seen = Reader(*sys.argv[1:]), []
    if not os.read(0, 1):
        return
    while True:
        answer = reader.answer([QUERY])
        if [answer] != seen[-1:]:
            seen.append(answer)
        if select.select([sys.stdin], [], [], PAUSE_SECONDS)[0]:
            line = sys.stdin.readline()
            if not line:
                return
            print(json.dumps([reader.answer(json.loads(line)), seen]), flush=True)
            seen = []


if __name__ == "__main__":
    main()
