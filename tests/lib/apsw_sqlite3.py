"""What child.py needs of the sqlite3 module, on apsw's compiled-in SQLite."""

import apsw


class Error(Exception):
    def __init__(self, cause):
        super().__init__(str(cause))
        self.sqlite_errorname = apsw.mapping_result_codes[cause.result]


class Connection:
    def __init__(self, path, timeout=5, **_):
        flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
        self.db, self.rows = self.attempt(apsw.Connection, path, flags), []
        self.db.set_busy_timeout(int(timeout * 1000))

    @staticmethod
    def attempt(function, *arguments):
        try:
            return function(*arguments)
        except apsw.Error as error:
            raise Error(error) from None

    def execute(self, sql, parameters=()):
        self.rows = self.attempt(lambda: list(self.db.execute(sql, parameters)))
        return self

    def fetchall(self):
        return self.rows


connect = Connection
